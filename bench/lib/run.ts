/** The options of the command line. */
export interface RunOptions {
  /** How long each figure is measured, in seconds. */
  readonly seconds: number
  /** Transactions of the memory and restart benchmarks. */
  readonly transactions: number
  /** How often the failover benchmarks kill the leader. */
  readonly kills: number
  /** The number of tenant databases. */
  readonly tenants: number
  /** The number of idle replicas beside them. */
  readonly replicas: number
  /** How many transactions an application runs before it is measured. */
  readonly warmUp: number
  /** The concurrency of the cost tables. */
  readonly callers: number
  /** The names of the contenders to run. Undefined: all. */
  readonly only: readonly string[] | undefined
  /** A second Node.js program for Concordat's applications. */
  readonly node: string | undefined
  /** Where the measured processes leave CPU profiles. */
  readonly profile: string | undefined
}

/** What a benchmark is given. */
export interface Run extends RunOptions {
  /** A fresh directory on the disk that is measured; removed afterwards. */
  readonly directory: string
  /** Calls `stop` when the run ends, however it ends. What was started last stops first. */
  defer(stop: () => unknown): void
}

/** A benchmark can't run with these options or on this machine. The message says what to do. */
export class CannotRunError extends Error {}

/** Runs `work`, and then stops everything that it started. */
export async function inRun<T>(options: Omit<Run, 'defer'>, work: (run: Run) => Promise<T>): Promise<T> {
  const stops: (() => unknown)[] = []
  try {
    return await work({ ...options, defer: (stop) => void stops.push(stop) })
  } finally {
    for (const stop of stops.reverse()) await stop()
  }
}

/**
 * Node's flags for an application that generates load. The TypeScript loader caches its results, so a process does not spend seconds loading
 * the compiler. While an application waits for its turn, V8's memory reducer would collect garbage, and discard optimized code with it.
 */
export const APPLICATION_FLAGS = ['--no-memory-reducer']

/**
 * Node's flags for a process that waits several seconds for each turn. After such a pause V8 shrinks its young generation to a few MiB, and a
 * turn is too short to grow it again. This is the size that it reaches under sustained load.
 */
export const LONG_WAIT_FLAGS = ['--no-memory-reducer', '--min-semi-space-size=16']

/** Node's flags for the measured processes. */
export function profileFlags({ profile }: Run): readonly string[] {
  return profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profile}`]
}
