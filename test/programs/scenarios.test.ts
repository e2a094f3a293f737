// A sample of the whole matrix has no scenarios.
import { afterAll, beforeAll, test } from 'vitest'
import { Lane } from '../../lab/programs/lane.ts'
import { cellsMatching } from '../../lab/programs/matrix.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { expectP10 } from './programs.support.ts'

let lane: Lane
beforeAll(() => {
  lane = new Lane()
})
afterAll(() => lane.close())

for (const [hazard, filter, count] of [
  ['transactional', 'pg/typeorm', 20],
  ['lenient', 'pg/no-orm', 6],
  ['custom-pool', 'pg/no-orm', 8],
  ['shared-outbox', 'pg/no-orm', 4],
  ['minified', 'pg/no-orm', 1],
  ['outliving', 'mongodb/no-orm', 6],
] as const) {
  const cells = cellsMatching(filter)
  const cell = cells[SEED % cells.length]!
  const focus = { only: [hazard], isStrict: hazard !== 'lenient' }
  test(
    `P10 holds for the scenario ${hazard}`,
    { tags: cell.server === 'mongodb' ? ['slow', 'mongodb'] : ['slow'] },
    () => expectP10(lane, [cell], amount(count, 10 * count), focus),
  )
}
