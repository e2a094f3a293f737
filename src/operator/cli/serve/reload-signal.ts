import type { Logger } from '../../../base/index.ts'

/** Handles SIGHUP, whose default action would end the process without a word. */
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
