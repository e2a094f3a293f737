import { expect, test } from 'vitest'
import { SEED } from '../support/base/extent.ts'
import { generateAnyRound } from './families.ts'
import { ISOLATED_HAZARDS } from './generate.ts'
import { allCellsMatching } from './matrix.ts'
import type { Program } from './program.ts'
import { SCENARIOS } from './scenarios/operations.ts'
import { PROGRAMS_PER_ISOLATED_ROUND, type ScheduledRound, schedule } from './schedule.ts'

const count = 100_000
const isolatedRounds = count / PROGRAMS_PER_ISOLATED_ROUND
const rounds = schedule({ cells: allCellsMatching(''), seed: SEED, count, isolatedRounds })
const isolated = rounds.filter(({ only }) => only !== undefined)

const programsOf = (round: ScheduledRound): readonly Program[] =>
  generateAnyRound(round.cell, round.seed, round.count, round).programs as readonly Program[]

test('the isolated rounds take their programs from the count', () => {
  expect(isolated).toHaveLength(isolatedRounds)
  expect(rounds.reduce((sum, round) => sum + round.count, 0)).toBe(count)
})

test('a campaign that names no hazard generates every isolated one', () => {
  const hazards = isolated.flatMap(programsOf).flatMap((program) => program.hazards)
  expect([...new Set(hazards)]).toEqual(expect.arrayContaining([...ISOLATED_HAZARDS]))
})

test('a campaign that names no hazard generates every form of every scenario', () => {
  const operations = isolated.flatMap(programsOf).flatMap(({ body }) => body)
  const generated = operations.flatMap((each) => (each.kind === 'scenario' ? `${each.name} ${each.form}` : []))
  const all = Object.entries(SCENARIOS).flatMap(([name, { forms }]) => forms.map((form) => `${name} ${form}`))
  expect(new Set(generated)).toEqual(new Set(all))
})
