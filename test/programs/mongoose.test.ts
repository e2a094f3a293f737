// These also run with the oldest supported Mongoose, whose driver and internals differ.
import { test } from 'vitest'
import { cellsMatching } from '../../lab/programs/matrix.ts'
import { MONGODB_6_MUTANT } from '../../lab/programs/mutants/libraries.ts'
import { MONGOOSE_8_MUTANT } from '../../lab/programs/mutants/mongoose.ts'
import { amount } from '../../lab/support/base/extent.ts'
import { testControls, testHunts } from './mutants.support.ts'
import { expectP10, useLane } from './programs.support.ts'

const lane = useLane()

test('P10 holds for Mongoose, with and without internals', { tags: ['slow', 'mongodb'] }, () =>
  expectP10(lane(), cellsMatching('mongoose'), amount(60, 600)),
)

if (process.env.CONCORDAT_TESTS === 'oldest') {
  testControls(lane, [MONGODB_6_MUTANT])
  testHunts(lane, [MONGOOSE_8_MUTANT, MONGODB_6_MUTANT])
}
