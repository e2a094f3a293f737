// @module-tag search
import { expect, test } from 'vitest'
import { FAILPOINT_NAMES, FAILPOINTS, type Failpoint, type FailpointName } from '../../../src/base/index.ts'
import { amount, SEED } from '../../support/base/extent.ts'
import { testEach } from '../../support/base/tags.ts'
import { runCrashPoint } from './crash-run.ts'
import { faultOf, type SimulatedRow, simulatedRows } from './rows.ts'
import { scenarioOf } from './scenarios.ts'
import { FOUR_WAYS } from './ways.ts'

const rows = simulatedRows()
const points = [...new Set(rows.map(({ point }) => point))]

test('every point is reached in the simulator, in all of the four ways that there are for it', () => {
  expect(points).toEqual(FAILPOINT_NAMES)
  for (const name of FAILPOINT_NAMES) {
    const point: Failpoint = FAILPOINTS[name]
    const ways = rows.filter((row) => row.point === name).map(({ way }) => way)
    const needed = FOUR_WAYS.filter((way) => way !== 'takeover' || point.alone === undefined)
    expect(ways, name).toEqual(expect.arrayContaining(needed))
  }
})

/** The way changes from point to point and from commit to commit. The long run and `npm run crash-points` try all. */
function waysInSuite(point: FailpointName, index: number): readonly SimulatedRow[] {
  const ways = rows.filter((row) => row.point === point)
  return Array.from({ length: amount(1, ways.length) }, (_, next) => ways[(SEED + index + next) % ways.length]!)
}

const cases = points.map((point, index) => ({ point, index, promises: FAILPOINTS[point].promises }))

testEach(cases, ({ index }) => (index % 6 === 0 ? [] : ['slow']))(
  '$promises: a crash at $point',
  async ({ point, index }) => {
    const faults: string[] = []
    for (const row of waysInSuite(point, index)) {
      const fault = await faultOf(row, 1)
      if (fault !== undefined) faults.push(fault)
    }
    expect(faults.join('\n')).toBe('')
  },
)

test('a process that dies at a point does nothing behind it: the same seed without the crash goes on there', async () => {
  const point = 'coordinator.commit.before-propose'
  const scenario = scenarioOf(point)!
  const notes: string[] = []
  const { died } = await runCrashPoint({
    point,
    way: 'takeover',
    scenario,
    seed: 1,
    onNote: ({ actor, what, atMs }) => notes.push(`${atMs} ${actor} ${what}`),
  })
  const from = notes.findIndex((note) => note.includes(`is at ${point}`))
  const back = notes.findIndex((note, index) => index > from && note.includes(`${died!.who} starts`))
  expect(from).toBeGreaterThan(0)
  expect(back).toBeGreaterThan(from)
  // Until its restart, the trace contains nothing of the process but its death.
  const between = notes.slice(from + 1, back).filter((note) => note.split(' ')[1] === died!.who)
  expect(between).toEqual([expect.stringContaining('is killed')])
})

test('the same row with the same seed is the same story', async () => {
  const row = rows.find(({ point, way }) => point === 'raft.append.follower.durable' && way === 'again')!
  const [first, second] = [await runCrashPoint({ ...row, seed: 5 }), await runCrashPoint({ ...row, seed: 5 })]
  expect(second).toEqual(first)
  expect((await runCrashPoint({ ...row, seed: 6 })).hash).not.toBe(first.hash)
})
