import type { Disk } from '../../../src/wal/index.ts'
import { codeOf } from '../checks/fatal-errors.ts'
import { Machine } from '../fleet/machine.ts'
import type { Process } from '../kernel/process.ts'
import type { Victim } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'

/** A participant's running program. */
export interface RunningProgram {
  /** Resolves with a fatal error. */
  readonly failed: Promise<Error>
  /** SIGTERM. */
  close(): Promise<void>
  /** Why it has not settled. */
  unsettled(): readonly string[]
}

/** Starts the program on a machine. Resolves when it is ready. */
export type Program = (process: Process, disk: Disk) => Promise<RunningProgram>

/** The codes of errors from the disk. */
const DISK_CODES: ReadonlySet<string> = new Set(['WAL_FAILED', 'KV_STORE_FAILED', 'EIO', 'ENOSPC'])

/** One participant's machine. */
export class ParticipantMachine extends Machine<RunningProgram> implements Victim {
  readonly kind = 'participant'
  readonly #program: Program

  constructor(world: SimWorld, name: string, host: string, program: Program) {
    super(world, name, host, world.random(`disk of ${name}`))
    this.#program = program
  }

  override stop(): void {
    if (this.process !== undefined) this.world.mark('participant: stops in good order')
    super.stop()
  }

  unsettled(): readonly string[] {
    return this.server?.unsettled().map((what) => `${this.name} ${what}`) ?? [`${this.name} is down`]
  }

  protected open(process: Process): Promise<RunningProgram> {
    return this.#program(process, this.disk.attach(process))
  }

  protected close(server: RunningProgram): Promise<void> {
    return server.close()
  }

  /** Only a disk error excuses it. */
  protected failed(error: Error): void {
    const code = codeOf(error)
    this.world.mark(`participant: fatal ${code}`)
    if (!DISK_CODES.has(code) || this.errorsInRun === 0) {
      this.world.fail('fatal', `${this.name} ended by itself: ${error.stack ?? error.message}`)
    }
  }
}
