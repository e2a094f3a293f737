import { type ChildProcess, fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import type { WorkerAnswer, WorkerRequest } from './worker.ts'

const PROGRAM = new URL('worker.ts', import.meta.url)

/** In MiB. Most objects of a run die young, so a larger young generation saves a tenth of the time. */
const YOUNG_SPACE = '--max-semi-space-size=64'

/**
 * Runs simulations in child processes. Each does one run at a time, because a run takes over its process's timers and
 * error handlers.
 */
export class WorkerPool implements Disposable {
  readonly #workers: ChildProcess[]

  /**
   * @param execArgv Node's flags for the workers. Default: those of this process
   */
  constructor(size = availableParallelism(), execArgv: readonly string[] = process.execArgv) {
    this.#workers = Array.from({ length: size }, () => fork(PROGRAM, { execArgv: [...execArgv, YOUNG_SPACE] }))
  }

  /** Sends requests to the workers until `next` returns undefined. Resolves when all are answered. */
  async run(next: () => WorkerRequest | undefined, onAnswer: (answer: WorkerAnswer) => void): Promise<void> {
    await Promise.all(this.#workers.map((worker) => feed(worker, next, onAnswer)))
  }

  [Symbol.dispose](): void {
    for (const worker of this.#workers) if (worker.connected) worker.disconnect()
  }
}

async function feed(
  worker: ChildProcess,
  next: () => WorkerRequest | undefined,
  onAnswer: (answer: WorkerAnswer) => void,
): Promise<void> {
  for (let request = next(); request !== undefined; request = next()) onAnswer(await ask(worker, request))
}

function ask(worker: ChildProcess, request: WorkerRequest): Promise<WorkerAnswer> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null): void => reject(new Error(`a worker ended (${code}) at seed ${request.seed}`))
    worker.once('exit', onExit)
    worker.once('message', (answer: WorkerAnswer) => {
      worker.off('exit', onExit)
      resolve(answer)
    })
    worker.send(request)
  })
}
