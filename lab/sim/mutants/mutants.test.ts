import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { CHECKS } from '../../models/checks.ts'
import { applyEdit, MUTANTS } from './index.ts'

const root = new URL('../../../', import.meta.url)

test('there are at least twenty-five mutants, each with a name of its own', () => {
  expect(MUTANTS.length).toBeGreaterThanOrEqual(25)
  expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length)
})

test.each(MUTANTS)('the mutant $name changes a place that is there exactly once', ({ edits }) => {
  const sources = new Map<string, string>()
  for (const edit of edits) {
    const source = sources.get(edit.file) ?? readFileSync(new URL(edit.file, root), 'utf8')
    const changed = applyEdit(source, edit)
    expect(changed).not.toBe(source)
    sources.set(edit.file, changed)
  }
})

test('each variant of the models has one mutant, and no mutant names another variant', () => {
  // These rules, and those of keys, are in SQL statements or in the drivers, which the simulator does not run.
  const inSql = ['insert-outside-branch', 'delete-abort-rows', 'terminated-after-commit']
  // It restores only the deciding database.
  const unreached = [...inSql, 'rollback-forgotten']
  // The simulator has a single deciding database.
  const simulated = CHECKS.filter(({ model }) => model === 'fleet' || model === 'deciding')
  const variants = new Set(simulated.flatMap(({ variant }) => variant ?? []))
  expect([...MUTANTS.flatMap(({ variant }) => variant ?? []), ...unreached].sort()).toEqual([...variants].sort())
})
