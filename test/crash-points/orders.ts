import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { RealVictim } from '../../lab/sim/crash-points/processes.ts'
import type { FailpointName } from '../../src/base/index.ts'

/** Where a process is that has come to its point. */
export interface Taken {
  readonly name: FailpointName
  readonly txid?: string
  readonly place?: string
  readonly pid: number
}

/** Orders to die at a crash point, a file for each kind of process: the first that comes there takes it. */
export class Orders {
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
    mkdirSync(directory, { recursive: true })
  }

  /** What a process of this kind has in its environment. */
  environmentOf(victim: RealVictim): Readonly<Record<string, string>> {
    return { CONCORDAT_FAILPOINT_FILE: this.#file(victim), CONCORDAT_FAILPOINT_CONSENT: 'this-process-may-die' }
  }

  /** @param wait it is not to die but to stand still until `release` */
  give(victim: RealVictim, point: FailpointName, wait = false): void {
    this.release(victim)
    const file = this.#file(victim)
    // Whole or not at all: many look at it while it is written.
    writeFileSync(`${file}.new`, `${point}${wait ? ' wait' : ''}\n`)
    renameSync(`${file}.new`, file)
  }

  /** Undefined while no process has come there. */
  taken(victim: RealVictim): Taken | undefined {
    try {
      return JSON.parse(readFileSync(`${this.#file(victim)}.taken`, 'utf8')) as Taken
    } catch {
      // It is not there, or it is being written.
      return undefined
    }
  }

  /** Processes that stand still go on. */
  release(victim: RealVictim): void {
    rmSync(`${this.#file(victim)}.taken`, { force: true })
  }

  /** No process is to die any more. */
  withdraw(victim: RealVictim): void {
    rmSync(this.#file(victim), { force: true })
    this.release(victim)
  }

  #file(victim: RealVictim): string {
    return join(this.#directory, victim)
  }
}
