import type { Prng } from '../../../src/base/index.ts'
import { drawFaults, FLEET_FAULTS, type ProcessCounts } from './draw-faults.ts'
import type { Fault, FaultAction } from './fault.ts'

/** The ordinary faults that also happen in a run with several logs. They damage no disk and change no members. */
const ORDINARY: ReadonlySet<FaultAction['kind']> = new Set([
  'crash',
  'crashAt',
  'blackout',
  'restart',
  'pause',
  'partition',
  'cut',
  'reset',
  'network',
  'slowDisk',
])

const CLOCK_STEPS_MS = [-3_600_000, -5_000, -300, -50, 300, 5_000, 60_000]
/** A multiple of every number of logs and applications in a run, so that each is chosen equally often. */
const CHOICES = 12

/** The processes of a run with several logs. */
export interface LogsCast extends ProcessCounts {
  readonly legacyApplications: number
}

/** Draws up to three further logs, moves of applications between them, wrong clocks and ordinary faults. */
export function drawLogFaults(prng: Prng, cast: LogsCast, untilMs: number): Fault[] {
  const faults: Fault[] = []
  const add = (atMs: number, action: FaultAction): void =>
    void faults.push({ id: faults.length, atMs, log: prng.below(CHOICES), action })
  const times = (gapMs: number | undefined): readonly number[] =>
    Array.from({ length: gapMs === undefined ? 0 : Math.round(untilMs / gapMs) }, () => prng.below(untilMs))

  for (let count = prng.between(1, 3); count > 0; count--)
    add(prng.between(500, untilMs * 0.6), drawNewLog(prng, cast.legacyApplications > 0))
  for (const atMs of times(prng.pick([undefined, 150, 400, 1_500])))
    add(atMs, { kind: 'move', application: prng.below(CHOICES), blindMs: prng.pick([0, 0, 150, 400]) })
  // The model assumes that legacy txids have the right time.
  for (let number = cast.legacyApplications + 1; number <= cast.applications; number++) {
    for (const atMs of [...(prng.chance(0.4) ? [1] : []), ...times(prng.pick([undefined, undefined, 3_000]))])
      add(atMs, { kind: 'wallJump', target: `application:${number}`, byMs: prng.pick(CLOCK_STEPS_MS) })
  }
  const ordinary = prng.chance(0.6) ? drawFaults({ ...FLEET_FAULTS, gapsMs: [400, 1_500] }, prng, cast, untilMs) : []
  for (const { atMs, action } of ordinary) if (ORDINARY.has(action.kind)) add(atMs, action)
  return faults
}

/** Legacy transactions begin only while one log runs, so with legacy clients a new log usually replaces the old one. */
function drawNewLog(prng: Prng, hasLegacy: boolean): FaultAction {
  const replaces = prng.chance(hasLegacy ? 0.7 : 0.3)
  const source = prng.pick(['empty', 'raw', 'guarded', ...(hasLegacy ? ['guarded'] : [])])
  if (source === 'empty') return { kind: replaces ? 'wipe' : 'twin' }
  const startMs = prng.pick([0, 100, 1_000, 3_000])
  return { kind: 'copy', guarded: source === 'guarded', replaces, startMs, liftMs: prng.pick([undefined, 0, 1_500]) }
}
