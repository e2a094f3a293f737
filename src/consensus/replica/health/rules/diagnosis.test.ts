import { expect, test } from 'vitest'
import { type NodeId, parseNodeId } from '../../../../base/index.ts'
import { compareHealth, diagnose, type HealthReport } from './diagnosis.ts'

const HOUR_MS = 3_600_000
const id = (value: number): NodeId => parseNodeId(value)

/** Members 1, 2, … with these facts; what is left out is as it should be. */
function diagnosisOf(...members: readonly Partial<HealthReport>[]): Record<string, readonly string[]> {
  const well: HealthReport = {
    missed: [],
    diskFull: false,
    clockMs: 0,
    heardMs: 50_000,
    answers: new Map(),
    clients: 0,
    clientsMiss: new Map(),
  }
  const reports = new Map(members.map((facts, at) => [id(at + 1), { ...well, ...facts }]))
  return Object.fromEntries([...diagnose(reports)].map(([nodeId, problems]) => [nodeId, problems.map(wordOf)]))
}

function wordOf(problem: object): string {
  return Object.values(problem).flat().join(' ')
}

const well = {}
const misses = (...nodes: readonly number[]) => ({ missed: nodes.map(id) })
const clientsMiss = (node: number, count: number) => ({ clientsMiss: new Map([[id(node), count]]) })
const answered = (...agesMs: readonly number[]) => ({ answers: new Map(agesMs.map((ms, at) => [`db${at + 1}`, ms])) })

test.each([
  ['nothing is wrong with members that are well', [well, well, well], { 1: [], 2: [], 3: [] }],
  ['a member that all others miss is unreachable', [misses(3), misses(3), well], { 3: ['unreachable 1 2'] }],
  ['a member that one of two others misses is not', [misses(3), well, well], { 3: [] }],
  ['a member that two of four others miss is not', [misses(5), misses(5), well, well, well], { 5: [] }],
  [
    'a member that three of four others miss is',
    [misses(5), misses(5), misses(5), well, well],
    { 5: ['unreachable 1 2 3'] },
  ],
  ['with one other member left, its word counts', [misses(2), well], { 2: ['unreachable 1'], 1: [] }],
  [
    'a member that more applications miss than reach is cut off from them',
    [{ clients: 1 }, clientsMiss(1, 2), clientsMiss(1, 2)],
    { 1: ['clientsMiss 2'], 2: [] },
  ],
  [
    'of a member that no other member reaches, the applications say nothing new',
    [{ ...misses(2), ...clientsMiss(2, 3) }, well],
    { 2: ['unreachable 1'] },
  ],
  ['one application with a bad route is no reason', [{ clients: 1 }, clientsMiss(1, 1), well], { 1: [] }],
  ['a full disk is told by its member', [well, { diskFull: true }, well], { 1: [], 2: ['diskFull'] }],
  [
    'a clock is judged by the median',
    [{ clockMs: 3 * HOUR_MS }, well, well],
    { 1: [`clockOff ${3 * HOUR_MS}`], 2: [] },
  ],
  ['a clock that is a minute off is good enough', [{ clockMs: 60_000 }, well, well], { 1: [] }],
  ['of two clocks neither is known to be right', [{ clockMs: 3 * HOUR_MS }, well], { 1: [], 2: [] }],
  [
    'a database that answers others is missed',
    [answered(9_000, 100), answered(500, 4_000)],
    { 1: ['answersMissed db1'], 2: [] },
  ],
  ['one that never answered here is missed too', [well, answered(500)], { 1: ['answersMissed db1'] }],
  ['a database that is down for all is missed by none', [answered(60_000), answered(90_000), well], { 2: [], 3: [] }],
])('%s', (_, members, expected) => {
  expect(diagnosisOf(...members)).toMatchObject(expected)
})

test('the worst problem decides which member is more fit to lead', () => {
  const unreachable = { kind: 'unreachable', by: [id(2)] } as const
  const full = { kind: 'diskFull' } as const
  const missed = (...names: readonly string[]) => ({ kind: 'answersMissed', names }) as const
  const order = [[], [missed('a')], [missed('a', 'b')], [full], [full, missed('a')], [unreachable]]
  expect([...order].reverse().sort(compareHealth)).toEqual(order)
  expect(compareHealth([missed('a')], [missed('b')]), 'each lacks another database').toBe(0)
})
