import type { Logger } from 'pino'
import { exitCodeOf } from '../exit-code.ts'
import { printError } from '../output.ts'

const SIGNALS = ['SIGTERM', 'SIGINT'] as const

/** Resolves with the reason when this process should stop. */
export function stopRequest(): Promise<string> {
  const requests = new StopRequests()
  return requests.first.finally(() => requests.release())
}

/** Shutdown requests: the first asks for a graceful stop, the second for an immediate one. */
export class StopRequests {
  /** Resolves with the reason when this process should stop. */
  readonly first: Promise<string>
  /** Resolves when it should stop without waiting for others. */
  readonly urgent: Promise<void>
  readonly #request: (why: string) => void

  constructor() {
    const [first, urgent] = [Promise.withResolvers<string>(), Promise.withResolvers<void>()]
    this.first = first.promise
    this.urgent = urgent.promise
    let requests = 0
    this.#request = (why) => (requests++ === 0 ? first.resolve(why) : urgent.resolve())
    const supervisorExited = (): void => {
      first.resolve('the supervisor exited')
      urgent.resolve()
    }
    for (const signal of SIGNALS) process.on(signal, this.#request)
    // A supervisor that spawned this process with an IPC channel stops it by exiting.
    process.once('disconnect', supervisorExited)
    // The supervisor may have exited while the modules loaded. Without a channel `connected` is undefined.
    if (process.connected === false) supervisorExited()
  }

  /** Restores the default handlers, so the next signal terminates the process immediately. */
  release(): void {
    for (const signal of SIGNALS) process.off(signal, this.#request)
  }
}

/**
 * Runs `work`, then closes the IPC channel to the supervisor, if any. An open channel would keep the process alive,
 * even after a failed start.
 */
export async function runSupervised(work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } finally {
    if (process.connected) process.disconnect?.()
  }
}

/** Resolves with the reason of the request to stop. If the server fails first, ends the process. */
export async function untilStopped(
  stopped: Promise<string>,
  failed: Promise<Error>,
  what: 'coordinator' | 'participant',
  logger: Logger,
): Promise<string> {
  const ending = await Promise.race([stopped, failed])
  if (typeof ending === 'string') return ending
  logger.fatal({ err: ending }, `fatal error: this ${what} stops`)
  printError(ending)
  // Fail-stop: open sockets would keep the process alive while clients wait for answers that never come.
  process.exit(exitCodeOf(ending))
}

/** Handles SIGHUP, whose default action would terminate the process silently. */
export class ReloadSignal {
  #reload: (() => void) | undefined
  #isPending = false

  constructor() {
    process.on('SIGHUP', () => {
      this.#isPending = this.#reload === undefined
      this.#reload?.()
    })
  }

  /** Calls `reload` for each signal, and at once if one arrived while the process started. */
  handle(reload: () => void): void {
    this.#reload = reload
    if (this.#isPending) reload()
  }

  /** For a process that has nothing to reload. */
  ignore(logger: Logger, reason: string): void {
    this.handle(() => logger.warn({}, `SIGHUP is ignored: ${reason}`))
  }
}
