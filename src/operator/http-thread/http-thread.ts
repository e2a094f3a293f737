import { Worker } from 'node:worker_threads'
import { ConfigError, type Logger, systemClock, type Timer, waitAtMost } from '../../base/index.ts'

/** A leak in the thread must not exhaust the coordinator's memory. */
const MEMORY_MB_MAX = 512
const RESTART_MS = 1_000
/** The same time that a stopping coordinator waits for its pending decisions. */
const DRAIN_MS = 5_000

export interface HttpThreadPlan {
  /** The name in log lines, such as "the HTTP gateway". */
  readonly name: string
  /** The configuration section that contains `listen`. */
  readonly key: string
  readonly listen: string
  /** The worker's script. It posts `listening` or throws, and exits on the message `close`. */
  readonly program: URL
  readonly workerData: unknown
  /** Handles the worker's other messages. */
  onMessage(message: unknown, reply: (answer: unknown) => void): void
}

/**
 * Runs an HTTP server in a thread of its own: TLS, JSON and slow browsers must not delay a leader's heartbeats. When
 * the thread fails it is restarted, and the coordinator keeps running.
 */
export class HttpThread {
  #plan: HttpThreadPlan
  readonly #logger: Logger
  #worker: Worker | undefined
  #restart: Timer | undefined
  #isClosed = false

  private constructor(plan: HttpThreadPlan, logger: Logger) {
    this.#plan = plan
    this.#logger = logger
  }

  /** Resolves when it listens. @throws ConfigError when the address can't be used */
  static async start(plan: HttpThreadPlan, logger: Logger): Promise<HttpThread> {
    const thread = new HttpThread(plan, logger)
    const failure = await thread.#run()
    if (failure === undefined) return thread
    await thread.close()
    throw new ConfigError(`${plan.key}.listen: ${plan.listen} can't be used: ${failure}`)
  }

  /** Sends the thread `{ workerData }`. If it is restarted, it starts with the new data. */
  update(workerData: unknown): void {
    this.#plan = { ...this.#plan, workerData }
    this.#worker?.postMessage({ workerData })
  }

  /** Stops accepting requests, and drains those in flight for up to `DRAIN_MS`. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#restart !== undefined) systemClock.cancel(this.#restart)
    const worker = this.#worker
    if (worker === undefined) return
    const ended = new Promise((resolve) => worker.once('exit', resolve))
    // The process must not end before the thread, though nothing else may keep it alive by now.
    worker.ref()
    worker.postMessage('close')
    await waitAtMost(systemClock, DRAIN_MS, ended)
    await worker.terminate()
  }

  /** @returns why the thread failed to listen; undefined on success */
  #run(): Promise<string | undefined> {
    const { name, listen, program, workerData, onMessage } = this.#plan
    const resourceLimits = { maxOldGenerationSizeMb: MEMORY_MB_MAX }
    // The process's Node.js flags may be invalid for a worker.
    const worker = new Worker(program, { workerData, name, execArgv: [], resourceLimits })
    this.#worker = worker
    worker.once('exit', () => {
      this.#worker = undefined
      if (!this.#isClosed) this.#restart = systemClock.after(RESTART_MS, () => void this.#run())
    })
    return new Promise((resolve) => {
      worker.once('error', ({ code, message }: NodeJS.ErrnoException) => {
        const why = code === 'EADDRINUSE' ? 'another program listens there' : message
        this.#logger.error({ listen }, `${name} failed: ${why}`)
        resolve(why)
      })
      worker.on('message', (message) => {
        if (message !== 'listening') return onMessage(message, (answer) => worker.postMessage(answer))
        // The coordinator decides when the process ends.
        if (!this.#isClosed) worker.unref()
        resolve(undefined)
      })
    })
  }
}
