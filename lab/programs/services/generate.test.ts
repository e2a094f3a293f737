import { expect, test } from 'vitest'
import { SERVICE_CELLS } from '../matrix.ts'
import { shrink } from '../shrink.ts'
import { generateServiceRound } from './generate.ts'
import { SERVICE_HAZARDS, type ServiceRound, stepsIn } from './program.ts'

const cell = SERVICE_CELLS[0]!

test('the printed seed generates the same round again', () => {
  const round = generateServiceRound(cell, 7, 50)
  expect(generateServiceRound(cell, 7, 50)).toEqual(round)
  expect(generateServiceRound(cell, 8, 50).programs).not.toEqual(round.programs)
})

test('every hazard is generated in some cell', () => {
  const programs = SERVICE_CELLS.flatMap((each) => generateServiceRound(each, 1, 100).programs)
  expect(new Set(programs.flatMap(({ hazards }) => hazards))).toEqual(new Set(SERVICE_HAZARDS))
})

test('a round shrinks to the step that fails', async () => {
  const violation = { check: 'crash', what: '' } as const
  const kindsOf = ({ programs }: ServiceRound): string[] =>
    programs.flatMap(({ body }) => stepsIn(body)).map(({ kind }) => kind)
  const { round } = await shrink({ round: generateServiceRound(cell, 1, 100), violation }, async (smaller) =>
    kindsOf(smaller).includes('hook') ? [violation] : [],
  )
  expect(kindsOf(round)).toEqual(['hook'])
})
