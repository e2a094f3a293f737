import { expect, test } from 'vitest'
import { generateRound, MIXED_HAZARDS } from './generate.ts'
import { cellsMatching } from './matrix.ts'
import { flatten, type Round } from './program.ts'
import { shrink } from './shrink.ts'

const cell = cellsMatching('pg/no-orm/fleet/on')[0]!

test('the printed seed generates the same round again', () => {
  const round = generateRound(cell, 7, 50)
  expect(generateRound(cell, 7, 50)).toEqual(round)
  expect(generateRound(cell, 8, 50).programs).not.toEqual(round.programs)
})

test('every mixed hazard is generated somewhere in the matrix', () => {
  const programs = ['no-orm', 'sequelize', 'mikro-orm', 'typeorm', 'prisma']
    .flatMap((orm) => cellsMatching(orm))
    .flatMap((each) => generateRound(each, 1, 150).programs)
  expect(new Set(programs.flatMap(({ hazards }) => hazards))).toEqual(new Set(MIXED_HAZARDS))
})

test('a round shrinks to the operation that fails', async () => {
  const violation = { check: 'crash', what: '' } as const
  const kindsOf = ({ programs }: Round): string[] =>
    programs.flatMap(({ body }) => flatten(body)).map(({ kind }) => kind)
  const { round } = await shrink({ round: generateRound(cell, 1, 100), violation }, async (smaller) =>
    kindsOf(smaller).includes('send') ? [violation] : [],
  )
  expect(kindsOf(round)).toEqual(['send'])
})
