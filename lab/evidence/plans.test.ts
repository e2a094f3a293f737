import { expect, test } from 'vitest'
import { seeds } from '../support/base/extent.ts'
import { type PlannedFault, plannedFaults } from './faults/plan.ts'
import { commandOf, parseOptions } from './options.ts'
import { CONTROLS, controlsFor, RUNS } from './scenarios.ts'
import { longestGapMs, timelineOf } from './timeline.ts'
import { CHECKS } from './workloads/checks.ts'

test('every checker has a control that must fail it, whichever runs are chosen', () => {
  expect(CONTROLS.flatMap(({ control }) => control!.mustFail).sort()).toEqual(Object.keys(CHECKS).sort())
  for (const run of RUNS) {
    const covered = controlsFor([run]).flatMap(({ control }) => control!.mustFail)
    expect(covered).toEqual(expect.arrayContaining([...run.workload.checks, 'recovered']))
  }
})

test('a seed determines the faults, which begin with one of each required kind', () => {
  const { faults: required } = RUNS[1]!
  const first = (seed: number): PlannedFault[] => {
    const faults = plannedFaults({ seed, required, extra: ['kill-all'], applications: 3, plannedMs: 160_000 })
    return Array.from({ length: 2 * required.length + 1 }, () => faults.next().value!)
  }
  for (const seed of seeds(20)) {
    const kinds = first(seed).map(({ kind }) => kind)
    expect(kinds.slice(0, required.length)).toEqual(required)
    expect(kinds.slice(required.length).sort()).toEqual([...required, 'kill-all'].sort())
    expect(first(seed)).toEqual(first(seed))
    expect(first(seed)).not.toEqual(first(seed + 1))
  }
})

test.for(['', '--minutes 0.5 --kills 9 --rate 50 --only bank,list-append', '--mutant key-runs-again --seed 0'])(
  'the command in the report repeats the options "%s"',
  (given) => {
    const options = parseOptions(given.split(' ').filter(Boolean), 7)
    expect(parseOptions(commandOf(options).split(' ').slice(4), 8)).toEqual(options)
  },
)

test.for([
  ['--minutes=-1', '--minutes must be a number from 0 to 120'],
  ['--minutes=', '--minutes must be a number'],
  ['--seed=1.5', '--seed must be an integer'],
  ['--rate=fast', '--rate must be a number'],
  ['--only=bank,', '--only must be one of bank,'],
  ['--mutant=toString', '--mutant must be one of'],
  ['--out=', '--out must name a directory'],
  ['--write --only=bank', '--write needs a whole run'],
  ['--minute=1', 'Unknown option'],
] as const)('%s is refused', ([given, message]) => {
  expect(() => parseOptions(given.split(' '), 0)).toThrow(message)
})

test('the timeline thins out dense calls, keeps an outlier, and counts every success', () => {
  const call = (startUs: number, us: number) => ({
    client: 0,
    input: 0,
    startUs,
    endUs: startUs + us,
    answer: 'ok' as const,
  })
  const calls = Array.from({ length: 5_000 }, (_, at) => call(at * 100, at === 77 ? 400_000 : 2_000))
  const { points, successes } = timelineOf(calls, 1_000)
  expect(points.ok.length).toBeLessThan(500)
  expect(points.ok).toContainEqual([8, 400])
  expect(successes.reduce((sum, each) => sum + each)).toBe(calls.length)
})

test('a gap without successes also counts at either end of its window', () => {
  expect([[15, 18], [12, 19], [11], []].map((times) => longestGapMs([1, ...times, 99], 10, 20))).toEqual([5, 7, 9, 10])
})
