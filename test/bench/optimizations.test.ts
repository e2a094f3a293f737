import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { OPTIMIZATIONS } from '../../bench/optimizations/optimizations.ts'
import { applyEdit } from '../../lab/sim/mutants/mutant.ts'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

test.each(OPTIMIZATIONS)('$id can be removed from the source, and has a row in the manual', ({ title, edits }) => {
  for (const edit of edits) expect(applyEdit(read(edit.file), edit)).not.toBe(read(edit.file))
  expect(read('docs/reference/benchmarks.md')).toContain(`| ${title} `)
})
