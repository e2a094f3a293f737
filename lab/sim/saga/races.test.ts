// @module-tag search
// @module-tag slow
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, test } from 'vitest'
import { previousReleaseFolder } from '../../../scripts/lib/releases.ts'
import { amount, seeds } from '../../support/base/extent.ts'
import { generateProgram, type Part, type RaceProgram } from './race-program.ts'
import { CURRENT, replayEverywhere, type SagaRelease } from './race-replays.ts'

async function expectSameWinners(programs: readonly [number, RaceProgram][], first: SagaRelease, next: SagaRelease) {
  for (const [seed, program] of programs) {
    const { replays, problems } = await replayEverywhere(program, seed, first, next)
    expect({ seed, problems }).toEqual({ seed, problems: [] })
    expect(replays).toBeGreaterThan(0)
  }
}

function generated(count: number): [number, RaceProgram][] {
  return seeds(count).map((seed) => [seed, generateProgram(seed)])
}

/** An event that was sent early, behind a chain of async functions, races a request that begins a little later. */
function earlyEventAgainst(kind: Part['kind'], endsWithCall = true): [number, RaceProgram] {
  const plain = { before: 0, after: 0, parts: [], ms: 300, event: 'paid', mayFail: false }
  const parts: Part[] = [
    { ...plain, id: 'paid', kind: 'event', after: 13 },
    { ...plain, id: 'rival', kind, before: endsWithCall ? 3 : 0 },
  ]
  const race: Part = { ...plain, id: 'race', kind: 'race', parts }
  return [1, { parts: [race], toldMs: new Map([['paid', -1]]), cancelMs: undefined, compensates: false, endsWithCall }]
}

const EARLY_EVENTS = (['sleep', 'step', 'call'] as const).map((kind) => earlyEventAgainst(kind))

test('an early event that has won a race wins it in every replay', () =>
  expectSameWinners(EARLY_EVENTS, CURRENT, CURRENT))

test('a confirmation sees the same winner in every replay, although no step follows the race', () =>
  expectSameWinners([earlyEventAgainst('tcc', false)], CURRENT, CURRENT))

test('generated races have the same winners wherever the saga is interrupted', () =>
  expectSameWinners(generated(amount(40, 150)), CURRENT, CURRENT))

describe('during an upgrade or a rollback', { tags: ['previous-release'] }, () => {
  // After a cancellation the simulated journal throws an error of this release, whose class the other one does not recognize.
  const programs = () =>
    [...EARLY_EVENTS, ...generated(amount(8, 30))].filter(([, { cancelMs }]) => cancelMs === undefined)

  async function previous(): Promise<SagaRelease> {
    const { sagas, Refused } = await import(pathToFileURL(join(previousReleaseFolder, 'dist/exports/saga.js')).href)
    // The package does not export the class, whose constructor takes the simulated journal.
    const { constructor: Unnamed } = sagas({ transaction() {} }, { database: { kind: 'postgres', begin() {} } })
    class Sagas extends Unnamed {
      constructor(concordat: unknown, { name: _, ...options }: { readonly name: string }, seams: unknown) {
        super(concordat, options, seams)
      }
    }
    return { Sagas: Sagas as never, Refused }
  }

  test('races that the previous release has run keep their winners', async () =>
    expectSameWinners(programs(), await previous(), CURRENT))

  test('the previous release replays races with the winners that this one has recorded', async () =>
    expectSameWinners(programs(), CURRENT, await previous()))
})
