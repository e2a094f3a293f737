import type { Operation } from '../../lab/history/index.ts'
import type { Prng } from '../../src/base/index.ts'

export const MODES = ['database', 'embedded', 'fleet'] as const
export type Mode = (typeof MODES)[number]

/** What an application process is started with. */
export interface Order {
  readonly mode: Mode
  readonly isolation: 'serializable' | 'globally serializable'
  /** An even key is in the first database, and an odd one in the second. */
  readonly urls: readonly string[]
  readonly coordinators: readonly string[]
  /** For an embedded coordinator. The successor of a killed process gets the same. */
  readonly dataDir: string
  /** Gets one `Entry` in each line, before anything else happens. */
  readonly journal: string
  /** Unique among the processes of a round. */
  readonly number: number
  readonly seed: number
  /** When the round began, by `nowUs`. */
  readonly startUs: number
}

export type Entry = readonly [
  timeUs: number,
  thread: number,
  type: 'invoke' | 'ok' | 'fail' | 'info',
  operations?: readonly Operation[],
]

export const THREADS = 4
/** Few keys are in use at a time, so that transactions conflict. They change with the time, so that lists stay short. */
const WINDOW = 40
const KEYS_PER_SECOND = 150
/** The number of keys that have a row from the start, except for every `PHANTOM`th. Its readers depend on a predicate. */
export const KEYS = 10_000
export const PHANTOM = 63

/** The monotonic clock, which all processes of a machine share. */
export function nowUs(): number {
  return Number(process.hrtime.bigint() / 1_000n)
}

/** One to four operations. @param nextValue returns an element that no other append has */
export function planOperations(prng: Prng, elapsedUs: number, nextValue: () => number): readonly Operation[] {
  const first = Math.floor((elapsedUs / 1e6) * KEYS_PER_SECOND)
  const operations = Array.from({ length: prng.between(1, 4) }, (): Operation => {
    const key = first + prng.between(0, WINDOW - 1)
    return prng.between(0, 1) === 0
      ? { kind: 'read', key, list: undefined }
      : { kind: 'append', key, value: nextValue() }
  })
  // The order of the databases changes only every other second, because a deadlock over both costs a timeout.
  const direction = Math.floor(elapsedUs / 2e6) % 2 === 0 ? 1 : -1
  return operations.sort((a, b) => direction * ((Number(a.key) % 2) - (Number(b.key) % 2)))
}

export function listOf(elements: unknown): number[] {
  return String(elements ?? '')
    .split(' ')
    .slice(1)
    .map(Number)
}
