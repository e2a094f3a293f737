// These also run with the oldest supported Mongoose, whose driver and internals differ.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Lane } from '../../lab/programs/lane.ts'
import { cellsMatching } from '../../lab/programs/matrix.ts'
import { hunt } from '../../lab/programs/mutants/hunt.ts'
import { MONGOOSE_8_MUTANT } from '../../lab/programs/mutants/mongoose.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { expectP10 } from './programs.support.ts'

let lane: Lane
beforeAll(() => {
  lane = new Lane()
})
afterAll(() => lane.close())

test('P10 holds for Mongoose, with and without internals', { tags: ['slow', 'mongodb'] }, () =>
  expectP10(lane, cellsMatching('mongoose'), amount(60, 600)),
)

if (process.env.CONCORDAT_TESTS === 'oldest') {
  test(`the generator finds ${MONGOOSE_8_MUTANT.name}`, async () => {
    expect(await hunt(MONGOOSE_8_MUTANT, lane, SEED)).toContain(MONGOOSE_8_MUTANT.check)
  })
}
