import { spread, sum } from './statistics.ts'

const WARM_UP_STEP_SECONDS = 0.25
const SLICES_MIN = 15
const SLICE_SECONDS_MAX = 0.4

/** One line of a result: how many a second, and how long one took. */
export interface Rate {
  readonly callers: number
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

/** What one stretch of measuring gave. */
export interface Stretch {
  readonly latencies: readonly number[]
  readonly elapsedMs: number
}

/**
 * Runs `callers` loops of `once` for `seconds`; each loop waits for one call before the next.
 *
 * @param more further reason to go on, for runs that end by count: then `seconds` may be infinite
 */
export async function drive(
  callers: number,
  seconds: number,
  once: (caller: number) => Promise<void>,
  more: () => boolean = () => true,
): Promise<Stretch> {
  const latencies: number[] = []
  const started = performance.now()
  const end = started + seconds * 1000
  const loop = async (caller: number): Promise<void> => {
    for (let begun = performance.now(); begun < end && more();) {
      await once(caller)
      const now = performance.now()
      latencies.push(now - begun)
      begun = now
    }
  }
  await Promise.all(Array.from({ length: callers }, (_, caller) => loop(caller)))
  return { latencies, elapsedMs: performance.now() - started }
}

/**
 * Repeats `run` until it has made `count` calls. Compilers optimize a function after a number of calls, not after a time.
 *
 * @param run works for the given time, and returns how many calls it made
 */
export async function warmUp(count: number, run: (seconds: number) => Promise<number>): Promise<void> {
  for (let made = 0; made < count;) made += await run(WARM_UP_STEP_SECONDS)
}

export function perSecondOf({ latencies, elapsedMs }: Stretch): number {
  return (latencies.length / elapsedMs) * 1000
}

/** The rate of these stretches together. */
export function rateOf(callers: number, ...stretches: readonly Stretch[]): Rate {
  const latencies = stretches.flatMap((stretch) => stretch.latencies)
  const elapsedMs = sum(stretches.map((stretch) => stretch.elapsedMs))
  const { p50Ms, p99Ms } = spread(latencies)
  return { callers, perSecond: perSecondOf({ latencies, elapsedMs }), p50Ms, p99Ms }
}

/** The number of slices for a measuring time. The machine's speed drifts within seconds, so a longer run gets more slices, not longer ones. */
export function slicesIn(seconds: number): number {
  return Math.max(SLICES_MIN, Math.ceil(seconds / SLICE_SECONDS_MAX))
}

/**
 * Measures each way so often. The ways take turns, and their order turns around every other time, so they share what
 * else the machine does.
 *
 * @returns the slices of each way
 */
export async function inTurns<const Ways extends readonly unknown[], Slice>(
  ways: Ways,
  slices: number,
  measure: (way: Ways[number]) => Promise<Slice>,
): Promise<{ readonly [Index in keyof Ways]: readonly Slice[] }> {
  const all = ways.map((way) => ({ way, found: [] as Slice[] }))
  for (let slice = 0; slice < slices; slice++) {
    for (const { way, found } of slice % 2 === 0 ? all : all.toReversed()) found.push(await measure(way))
  }
  return all.map(({ found }) => found) as never
}
