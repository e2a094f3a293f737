import { type ForkOptions, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { APPLICATION_FLAGS, profileFlags, type Run } from './run.ts'

/**
 * So long the processes of a benchmark work under full load before anything is measured with few callers, seconds. Servers run for
 * days, and code that V8 has run a few hundred times is several times slower than after thousands.
 */
export const COMPILE_SECONDS = 5

/** A module that runs in a load process. `open` returns an object of async functions. */
interface LoadModule {
  open(options: never): object
}

/** The functions that `open` returned in the load process. Call one at a time. */
export type Load<Module extends LoadModule> = Awaited<ReturnType<Module['open']>> & {
  readonly pid: number
  stop(): Promise<void>
}

/** A call of a function in the load process, and its answer. */
export type LoadCall = readonly [name: string, ...args: readonly unknown[]]
type Answer = { readonly value: unknown } | { readonly error: string }

/**
 * Starts a process, and calls `open` of the module there.
 *
 * @param file beside bench/main.ts
 * @example
 * const load = await startLoad<typeof import('./raft-load.ts')>(run, 'raft-load.ts', { node, members, data })
 */
export async function startLoad<Module extends LoadModule>(
  run: Run,
  file: string,
  options: Parameters<Module['open']>[0],
  flags: readonly string[] = [],
  program: Pick<ForkOptions, 'execPath' | 'env'> = {},
): Promise<Load<Module>> {
  const child = fork(join(import.meta.dirname, 'load-process.ts'), [file], {
    ...program,
    execArgv: [...APPLICATION_FLAGS, ...flags, ...profileFlags(run)],
    // Stdout carries our tables.
    stdio: ['ignore', 2, 2, 'ipc'],
    serialization: 'advanced',
  })
  const ended = once(child, 'exit')
  const stop = async (): Promise<void> => {
    if (child.connected) child.disconnect()
    await ended
  }
  run.defer(stop)
  const call = async (...message: LoadCall): Promise<unknown> => {
    child.send(message)
    const gone = ended.then(() => [{ error: 'the load process ended before its job' }])
    const [answer] = (await Promise.race([once(child, 'message'), gone])) as [Answer]
    if ('error' in answer) throw new Error(answer.error)
    return answer.value
  }
  const names = (await call('open', options)) as readonly string[]
  const functions = names.map((name) => [name, (...args: readonly unknown[]) => call(name, ...args)])
  return { ...Object.fromEntries(functions), pid: child.pid, stop }
}
