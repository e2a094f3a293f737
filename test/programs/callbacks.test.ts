// A sample of the whole matrix has few of these hazards, and no sagas or publishers.
import { test } from 'vitest'
import { CALLBACK_HAZARDS } from '../../lab/programs/callbacks/operations.ts'
import { cellsMatching } from '../../lab/programs/matrix.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { expectP10, useLane } from './programs.support.ts'

const lane = useLane()
const cells = cellsMatching('pg')

test.each([true, false])(
  'P10 holds for methods, hooks, sagas and lazy results with strict: %s',
  { tags: ['slow'] },
  (isStrict) => expectP10(lane(), [cells[SEED % cells.length]!], amount(30, 300), { only: CALLBACK_HAZARDS, isStrict }),
)
