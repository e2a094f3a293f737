import { fileURLToPath } from 'node:url'
import { type IssuerId, issuerOf, type Prng } from '../base/index.ts'
import { packageFile } from '../base/package-files.ts'
import type { ApplicationConfig, ApplicationMessage, ApplicationReport } from './application-messages.ts'
import { ServerProcess } from './local-fleet/index.ts'

const PROGRAM = fileURLToPath(packageFile('bin/demo/application.js'))

type CommonConfig = Omit<ApplicationConfig, 'kind' | 'name' | 'seed' | 'horizon'>

interface ApplicationListeners {
  readonly onReport: (report: ApplicationReport) => void
  /** Called just before a replica is killed, with the issuer of its txids. */
  readonly onReplicaKill: (issuer: IssuerId) => void
  readonly onAudit?: (isRight: boolean) => void
  readonly onUnexpectedEnd: (line: string) => void
}

interface RunningApplication {
  readonly process: ServerProcess
  /** Resolves when it has finished its bookings, or has ended. */
  readonly finished: Promise<unknown>
  isBooking: boolean
  issuer: IssuerId | undefined
}

/** Starts, kills and replaces the application processes. */
export class ApplicationProcesses {
  readonly #common: CommonConfig
  readonly #listeners: ApplicationListeners
  readonly #running = new Map<string, RunningApplication>()
  #started = 0
  #horizon = 0
  #stopping = false

  constructor(common: CommonConfig, listeners: ApplicationListeners) {
    this.#common = common
    this.#listeners = listeners
  }

  get names(): readonly string[] {
    return [...this.#running.keys()]
  }

  start(): void {
    const number = ++this.#started
    const name = `app${number}`
    let onFinished: () => void
    const finished = new Promise<void>((resolve) => {
      onFinished = resolve
    })
    const onMessage = (message: ApplicationMessage): void => {
      if (message.kind === 'started') application.issuer = issuerOf(message.txid)
      else if (message.kind === 'finished') onFinished()
      else if (message.kind === 'audited') this.#listeners.onAudit?.(message.isRight)
      else {
        application.isBooking = true
        this.#listeners.onReport(message)
      }
    }
    const process = new ServerProcess({ name, args: [PROGRAM], onMessage })
    const application: RunningApplication = { process, finished, isBooking: false, issuer: undefined }
    process.start()
    this.#running.set(name, application)
    void process.ended().then(({ code, signal }) => {
      this.#running.delete(name)
      onFinished()
      if (code === 0 || signal === 'SIGKILL') return
      this.#listeners.onUnexpectedEnd(`${name} stopped unexpectedly (${signal ?? `exit code ${code}`})`)
    })
    process.send({ kind: 'start', name, seed: number, horizon: this.#horizon, ...this.#common })
  }

  /** Kills one process with SIGKILL during its bookings, and starts another. Returns its name. */
  async killOne(prng: Prng): Promise<string | undefined> {
    const booking = [...this.#running.values()].filter(({ isBooking }) => isBooking)
    if (booking.length === 0 || this.#stopping) return undefined
    const { process, issuer } = prng.pick(booking)
    if (issuer !== undefined) this.#listeners.onReplicaKill(issuer)
    await process.kill()
    this.start()
    return process.name
  }

  moveTo(horizon: number): void {
    this.#horizon = horizon
    for (const { process } of this.#running.values()) process.send({ kind: 'horizon', horizon })
  }

  /** Lets every process finish its bookings. Kills those that take longer than `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#stopping = true
    const stopOne = async ({ process, finished }: RunningApplication): Promise<void> => {
      const timer = setTimeout(() => void process.kill(), graceMs)
      process.send({ kind: 'stop' })
      await finished
      clearTimeout(timer)
    }
    await Promise.all([...this.#running.values()].map(stopOne))
  }

  killAll(): void {
    this.#stopping = true
    for (const { process } of this.#running.values()) void process.kill()
  }
}
