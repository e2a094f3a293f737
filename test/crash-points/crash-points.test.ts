import { expect, test } from 'vitest'
import { realVictimsOf } from '../../lab/sim/crash-points/processes.ts'
import { testEach } from '../../lab/support/base/tags.ts'
import { FAILPOINT_NAMES, FAILPOINTS, type FailpointComponent } from '../../src/base/index.ts'
import { runCampaign } from './campaign.ts'
import { type Row, realRows } from './rows.ts'

// One row of every component and of every way. `npm run crash-points -- --processes` tries all there are.
const ROWS: readonly Row[] = [
  { point: 'coordinator.commit.before-apply', victim: 'coordinator', way: 'restart' },
  { point: 'raft.append.follower.durable', victim: 'coordinator', way: 'takeover' },
  { point: 'wal.batch.durable', victim: 'store', way: 'restart' },
  { point: 'client.decision.heard', victim: 'application', way: 'takeover' },
  { point: 'database.prepare.sent', victim: 'application', way: 'connection' },
  { point: 'database.commit.sent', victim: 'application', way: 'server' },
  { point: 'kv.prepared.durable', victim: 'store', way: 'again' },
  { point: 'service.vote.durable', victim: 'service', way: 'takeover' },
  { point: 'joining.prepare.voted', victim: 'joinedService', way: 'restart' },
]

test('real processes die at every point of every component, in every way but a loss of power', () => {
  expect(FAILPOINT_NAMES.filter((name) => realVictimsOf(name).length === 0)).toEqual([])
  const components = (rows: readonly Row[]): ReadonlySet<FailpointComponent> =>
    new Set(rows.map(({ point }) => FAILPOINTS[point].component))
  const ways = (rows: readonly Row[]): ReadonlySet<string> => new Set(rows.map(({ way }) => way))
  expect(components(ROWS)).toEqual(components(realRows()))
  expect(ways(ROWS)).toEqual(ways(realRows()))
})

testEach([0, 1], () => ['slow'])(
  'P1, P3, P7: whichever real process dies, every transaction ends alike everywhere (%i)',
  async (half) => {
    expect(await runCampaign({ rows: ROWS.filter((_, index) => index % 2 === half) })).toEqual([])
  },
)
