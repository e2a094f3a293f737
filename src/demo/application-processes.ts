import { fileURLToPath } from 'node:url'
import type { Prng } from '../base/index.ts'
import { packageFile } from '../base/package-files.ts'
import type { ApplicationConfig, ApplicationReport } from './application-messages.ts'
import { ServerProcess } from './local-fleet/index.ts'

const PROGRAM = fileURLToPath(packageFile('bin/demo/application.js'))

/** Starts, kills and replaces the application processes. */
export class ApplicationProcesses {
  readonly #common: Omit<ApplicationConfig, 'kind' | 'name' | 'seed' | 'horizon'>
  readonly #onReport: (report: ApplicationReport) => void
  readonly #running = new Map<string, ServerProcess>()
  #started = 0
  #horizon = 0
  #stopping = false

  constructor(
    common: Omit<ApplicationConfig, 'kind' | 'name' | 'seed' | 'horizon'>,
    onReport: (report: ApplicationReport) => void,
  ) {
    this.#common = common
    this.#onReport = onReport
  }

  get names(): readonly string[] {
    return [...this.#running.keys()]
  }

  start(): void {
    const number = ++this.#started
    const name = `app${number}`
    const application = new ServerProcess({ name, args: [PROGRAM], onMessage: this.#onReport })
    application.start()
    this.#running.set(name, application)
    void application.ended().then(() => this.#running.delete(name))
    application.send({ kind: 'start', name, seed: number, horizon: this.#horizon, ...this.#common })
  }

  /** Kills one process with SIGKILL during its bookings, and starts another. Returns its name. */
  async killOne(prng: Prng): Promise<string | undefined> {
    if (this.#running.size === 0 || this.#stopping) return undefined
    const name = prng.pick(this.names)
    await this.#running.get(name)!.kill()
    this.start()
    return name
  }

  moveTo(horizon: number): void {
    this.#horizon = horizon
    for (const each of this.#running.values()) each.send({ kind: 'horizon', horizon })
  }

  /** Lets every process finish its bookings. Kills those that take longer than `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#stopping = true
    await Promise.all([...this.#running.values()].map((each) => each.stopBy({ kind: 'stop' }, graceMs)))
  }

  killAll(): void {
    this.#stopping = true
    for (const each of this.#running.values()) void each.kill()
  }
}
