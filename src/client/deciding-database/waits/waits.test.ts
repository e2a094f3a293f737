import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { makeTxid, type Txid } from '../../../base/index.ts'
import { type Announcement, decodeNotice, digestOf, encodeNotice } from './notice.ts'
import { Observations } from './observations.ts'
import { type NamedState, victimsOf } from './victims.ts'

/** A greater number is younger. */
const txidOf = (number: number): Txid => makeTxid(number, new Uint8Array(10))

function announcement(number: number, fields: Partial<Announcement>): Announcement {
  return { txid: txidOf(number), idle: [], waiting: [], waitsIn: [], holders: [], ...fields }
}

describe('notices', () => {
  const words = fc.array(fc.integer({ min: 0, max: 2 ** 32 - 1 }), { maxLength: 4 })
  const txid = fc.uint8Array({ minLength: 10, maxLength: 10 }).map((random) => makeTxid(2 ** 41, random))
  const announcements = fc.array(fc.record({ txid, idle: words, waiting: words, waitsIn: words, holders: words }))
  const notices = fc.record({ serial: fc.nat(), announcements })

  test('a notice is read as it was posted, and not at all if it lacks a word', async () => {
    const property = fc.property(notices, fc.nat(), (notice, missing) => {
      const encoded = encodeNotice(notice)
      expect(decodeNotice(encoded)).toEqual(notice)
      expect(decodeNotice(encoded.toSpliced(missing % encoded.length, 1))).toBeUndefined()
    })
    await fc.assert(property)
  })
})

describe('observations', () => {
  const at = (ms: number) => ({ fromMs: ms, toMs: ms + 1 })

  test('a wait is proven only between two readings that show it with the same id', () => {
    const seen = new Observations()
    for (const [ms, wait] of [
      [0, 'a'],
      [100, 'b'],
      [200, 'b'],
    ] as const)
      seen.noteWaits([{ session: '1', wait, blockers: ['2'] }], at(ms))
    expect([50, 100, 150, 201].map((ms) => seen.stateAt(ms).blockersOf(1))).toEqual([[], [], [2], []])
  })

  test('an announcement is proven only up to the last reading of a notice that a later one repeats', () => {
    const seen = new Observations()
    const note = (serial: number, ms: number) =>
      seen.noteNotice('server', { serial, announcements: [announcement(1, { idle: [2] })] }, at(ms))
    const proven = () => [0, 50, 150, 250].map((ms) => seen.stateAt(ms).announcements.length)
    for (const ms of [0, 100, 200]) note(1, ms)
    expect(proven()).toEqual([0, 0, 0, 0])
    note(2, 300)
    expect(proven()).toEqual([0, 1, 1, 0])
  })
})

describe('victims', () => {
  /** Transaction `n` is idle in session `n`, and either waits in session `100 + n` for all `locks`, or for one of the `holders`. */
  interface Waiting {
    readonly locks: readonly number[]
    readonly holders: readonly number[]
  }

  function stateOf(all: readonly Waiting[]): NamedState {
    return {
      name: 'db',
      digest: 0,
      announcements: all.map(({ holders }, n) =>
        announcement(n, { idle: [n], waiting: [100 + n], holders: holders.map((each) => digestOf(txidOf(each))) }),
      ),
      blockersOf: (session) => all[session - 100]?.locks ?? [],
    }
  }

  /** Those that can never end, after the `aborted` ones have. */
  function stuckAmong(all: readonly Waiting[], aborted: readonly number[]): readonly number[] {
    const ended = new Set(aborted)
    const canEnd = ({ locks, holders }: Waiting): boolean =>
      holders.length > 0 ? holders.some((n) => ended.has(n)) : locks.every((n) => ended.has(n))
    for (const _ of all) for (const [n, each] of all.entries()) if (canEnd(each)) ended.add(n)
    return [...all.keys()].filter((n) => !ended.has(n))
  }

  const others = fc.uniqueArray(fc.nat(5), { maxLength: 2 })
  const graphs = fc.array(fc.tuple(others, fc.boolean()), { minLength: 6, maxLength: 6 }).map((nodes) =>
    nodes.map(([targets, wantsSession], n): Waiting => {
      const rest = targets.filter((other) => other !== n)
      return wantsSession ? { locks: [], holders: rest } : { locks: rest, holders: [] }
    }),
  )

  test('there is a victim if and only if some transactions are stuck, each victim is one of them, and order does not matter', async () => {
    const property = fc.property(graphs, (all) => {
      const numbersIn = (state: NamedState): readonly number[] => {
        const { cycles, starved } = victimsOf([state])
        return [...all.keys()].filter((n) => [...cycles.map(({ victim }) => victim), ...starved].includes(txidOf(n)))
      }
      const [state, stuck] = [stateOf(all), stuckAmong(all, [])]
      const victims = numbersIn(state)
      expect(victims.length > 0).toBe(stuck.length > 0)
      expect(stuck).toEqual(expect.arrayContaining([...victims]))
      expect(numbersIn({ ...state, announcements: state.announcements.toReversed() })).toEqual(victims)
    })
    await fc.assert(property, { numRuns: 500 })
  })
})
