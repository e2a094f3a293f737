import { type Prng, toError } from '../../../src/base/index.ts'
import { SimDisk } from '../disk/sim-disk.ts'
import type { Process, SpawnOptions } from '../kernel/process.ts'
import type { Death } from '../kernel/types.ts'
import type { SimWorld } from '../kernel/world.ts'

/** How long a supervisor waits before it restarts a program that ended by itself. */
const SUPERVISOR_MS = 300

/** A machine with a disk, and a server under a supervisor: a coordinator or a participant. */
export abstract class Machine<Server extends { readonly failed: Promise<Error> }> {
  readonly name: string
  readonly host: string
  readonly disk: SimDisk
  /** Whether the supervisor restarts the server when it ends by itself. */
  supervised = true
  /** Why the last run ended by itself, or could not start. */
  lastError: Error | undefined
  protected readonly world: SimWorld
  #process: Process | undefined
  #server: Server | undefined
  #errorsBefore = 0

  constructor(world: SimWorld, name: string, host: string, diskRandom: Prng) {
    this.world = world
    this.name = name
    this.host = host
    this.disk = new SimDisk(world, diskRandom)
  }

  /** Resolves when the server is ready. */
  protected abstract open(process: Process): Promise<Server>

  /** What the server does on SIGTERM. */
  protected abstract close(server: Server): Promise<void>

  /** Judges the error with which the server ends by itself. */
  protected abstract failed(error: Error): void

  /** The clock of the next run. Default: an exact one. */
  protected clock(): NonNullable<SpawnOptions['clock']> {
    return {}
  }

  /** Whether a restart can help after the server has ended by itself. */
  protected get mayRecover(): boolean {
    return true
  }

  /** The number of errors that the disk returned in the present or last run. */
  get errorsInRun(): number {
    return this.disk.errorsGiven - this.#errorsBefore
  }

  /** The number of the present or last run, from 1. */
  get incarnation(): number {
    return this.#process?.incarnation ?? 0
  }

  /** The running process, if any. */
  get process(): Process | undefined {
    return this.#process?.alive === true ? this.#process : undefined
  }

  /** The server, from the time when it is ready until it dies. */
  get server(): Server | undefined {
    return this.process === undefined ? undefined : this.#server
  }

  /** Starts the server, unless it is running. */
  start(): void {
    if (this.process !== undefined) return
    this.#server = undefined
    this.lastError = undefined
    this.#errorsBefore = this.disk.errorsGiven
    this.#process = this.world.spawn({
      name: this.name,
      host: this.host,
      main: (process) => this.#main(process),
      onDeath: (death) => this.#died(death),
      clock: this.clock(),
    })
  }

  /** Kills the process. It stays down until `start`. */
  crash(death: 'killed' | 'power'): void {
    this.process?.kill(death)
  }

  /** SIGTERM. */
  stop(): void {
    const { process, server } = this
    if (process === undefined) return
    this.world.note(this.name, 'is asked to stop (SIGTERM)')
    const exit = (): void => process.exit()
    if (server === undefined) exit()
    else this.world.dispatch(process, () => void this.close(server).then(exit, exit))
  }

  async #main(process: Process): Promise<void> {
    try {
      const server = await this.open(process)
      if (!process.alive) return
      this.#server = server
      this.world.note(this.name, 'serves')
      this.#fatal(process, await server.failed)
    } catch (thrown) {
      this.#fatal(process, toError(thrown))
    }
  }

  /** Like the real command: logs the reason, and ends the process. */
  #fatal(process: Process, error: Error): void {
    if (!process.alive) return
    this.lastError = error
    this.world.note(this.name, () => `can not go on: ${error.message}`)
    this.failed(error)
    process.exit()
  }

  #died(death: Death): void {
    this.disk.processDied(death)
    if (death === 'exit' && this.mayRecover) this.world.after(SUPERVISOR_MS, () => this.supervised && this.start())
  }
}
