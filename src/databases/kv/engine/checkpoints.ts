import { toError } from '../../../base/index.ts'
import type { DurableLog } from './durable-log.ts'
import { outcomesBefore } from './keys.ts'

/** New votes wait once this many checkpoint sizes of committed data are in memory. */
const BACKLOG_MAX = 4
/** Start a checkpoint once the log has grown by this many checkpoint sizes, because aborted work also fills it. */
const LOG_MAX = 4

/** Writes committed data to the store, one checkpoint at a time, as soon as there is enough of it. */
export class Checkpoints {
  readonly #log: DurableLog
  readonly #bytes: number
  readonly #onFailure: (error: Error) => void
  #running: Promise<void> | undefined

  constructor(log: DurableLog, bytes: number, onFailure: (error: Error) => void) {
    this.#log = log
    this.#bytes = bytes
    this.#onFailure = onFailure
    log.onAppended = () => this.#consider()
  }

  #consider(): void {
    const { data, appendedBytes } = this.#log
    if (this.#running !== undefined) return
    if (data.bytes >= this.#bytes || appendedBytes >= this.#bytes * LOG_MAX) this.now().catch(() => undefined)
  }

  /** Resolves when memory has room for more committed data. */
  async backpressure(): Promise<void> {
    while (this.#running !== undefined && this.#log.data.bytes >= this.#bytes * BACKLOG_MAX) await this.#running
  }

  /**
   * Writes everything committed so far.
   * @throws KvStoreFailedError, WalFailedError, after reporting them to onFailure
   */
  now(): Promise<void> {
    const run = (): Promise<void> => this.#run()
    const running = this.#running === undefined ? run() : this.#running.then(run, run)
    this.#running = running
    const ended = (): void => {
      if (this.#running === running) this.#running = undefined
    }
    running.then(ended, ended)
    return running
  }

  /** Resolves when no checkpoint is running. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running.catch(() => undefined)
  }

  async #run(): Promise<void> {
    const { watermarkMs } = this.#log.state
    try {
      await this.#log.checkpoint(watermarkMs > 0 ? outcomesBefore(watermarkMs) : undefined)
    } catch (error) {
      this.#onFailure(toError(error))
      throw error
    }
  }
}
