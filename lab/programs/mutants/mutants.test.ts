import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { applyEdit } from '../../sim/mutants/mutant.ts'
import { generateAnyRound } from '../families.ts'
import { CHECKS } from '../oracle.ts'
import { cellOf } from './hunt.ts'
import { MUTANTS } from './mutants.ts'

const root = new URL('../../../', import.meta.url)

test('each mutant has a name of its own', () => {
  expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length)
})

test('each check of the oracle is named by a mutant', () => {
  expect(new Set(MUTANTS.map(({ check }) => check))).toEqual(new Set(CHECKS))
})

test.each(MUTANTS)('the edit of $name applies exactly once, and its cell has its hazard', (mutant) => {
  const source = readFileSync(new URL(mutant.edit.file, root), 'utf8')
  expect(applyEdit(source, mutant.edit)).not.toBe(source)
  const { programs } = generateAnyRound(cellOf(mutant), 1, 10, { only: [mutant.hazard] })
  expect(programs.flatMap(({ hazards }): readonly string[] => hazards)).toContain(mutant.hazard)
})
