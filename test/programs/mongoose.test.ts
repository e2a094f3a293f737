import { test } from 'vitest'
import { cellsMatching } from '../../lab/programs/matrix.ts'
import { amount } from '../../lab/support/base/extent.ts'
import { expectP10, useLane } from './programs.support.ts'

const lane = useLane()

test('P10 holds for Mongoose, with and without internals', { tags: ['slow', 'mongodb'] }, () =>
  expectP10(lane(), cellsMatching('mongoose'), amount(60, 600)),
)
