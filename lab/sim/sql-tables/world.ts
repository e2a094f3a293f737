import { silentLogger, sleep } from '../../../src/base/index.ts'
import { Concordat, RemoteCoordinators } from '../../../src/client/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import { amount } from '../../support/base/extent.ts'
import { SimDatabase, type SimSession, simResource } from '../databases/index.ts'
import { SimFleet } from '../fleet/fleet.ts'
import type { Process } from '../kernel/process.ts'
import { type Note, SimWorld } from '../kernel/world.ts'

/** The first one has Concordat's tables. */
const DATABASES = ['flights', 'hotels']
const APPLICATIONS = ['app-1', 'app-2']
/** The shortest and the longest interval between two faults. Without faults, a saga takes less than 100 ms. */
const PAUSES_MS: readonly (readonly [number, number])[] = [
  [0, 80],
  [0, 80],
  [500, 5_000],
]
/** How long faults are injected. */
const HARASSED_MS = 15_000
/** A copy, because a client with the silent logger itself warns on stderr. */
const logger = { ...silentLogger }
const SESSIONS = 8
/** Work that has not ended by then never will. Longer than all waits for what a dead process left in doubt. */
const END_MS = 120_000
const LOOK_MS = 50

export interface WorldOptions {
  readonly seed: number
  /** Default 1. */
  readonly coordinators?: number
  readonly onNote?: (note: Note) => void
}

export interface SimApplication {
  readonly process: Process
  readonly concordat: Concordat
  readonly resources: readonly [Resource<SimSession>, Resource<SimSession>]
  readonly random: () => number
}

/** A fleet, two databases and two applications, in simulated time. */
export abstract class ApplicationWorld {
  readonly world: SimWorld
  readonly fleet: SimFleet
  readonly databases: readonly SimDatabase[]

  constructor(options: WorldOptions) {
    this.world = new SimWorld(options)
    this.fleet = new SimFleet(this.world, {
      nodes: options.coordinators ?? 1,
      tuning: { heartbeatMs: 500, electionTimeoutMs: 2_000 },
      coordination: {},
      resolver: { scanMs: 1_000, graceMs: 500 },
    })
    this.databases = DATABASES.map((name) => new SimDatabase({ name, engine: 'postgres', deadlockMs: 100 }))
  }

  protected abstract run(application: SimApplication): Promise<void>
  /** The unfinished work. */
  protected abstract unfinished(): string | undefined
  protected abstract problems(): readonly string[]

  /** Runs the applications until their work has ended. @returns the violated invariants */
  async play(): Promise<readonly string[]> {
    for (const name of DATABASES) this.restart(name)
    this.fleet.start({ resources: (process) => DATABASES.map((name) => resourceOf(process, name)) })
    for (const name of APPLICATIONS) this.restart(name)
    const look = (): void => {
      const unfinished = this.unfinished() ?? APPLICATIONS.find((name) => this.world.process(name)?.paused)
      // Include the late effects of a replaced process.
      if (unfinished === undefined) this.world.after(amount(3_500, 10_000), () => this.world.stop())
      else if (this.world.nowMs < END_MS) this.world.after(LOOK_MS, look)
      else this.world.fail('liveness', unfinished)
    }
    this.world.after(LOOK_MS, look)
    await this.world.run(Number.POSITIVE_INFINITY)
    return this.world.failure === undefined ? this.problems() : [this.world.failure.what]
  }

  /** Starts a database or an application, unless it is already running. */
  restart(name: string): void {
    if (this.world.process(name) !== undefined) return
    const database = this.databases.find((each) => each.name === name)
    const host = this.hostOf(name)
    if (database === undefined) this.world.spawn({ name, host, main: (process) => this.#runApplication(process) })
    else {
      database.crash()
      this.world.spawn({ name, host, main: (process) => database.serve(process), onDeath: () => database.crash() })
    }
  }

  readonly hostOf = (name: string): string => `127.0.2.${[...DATABASES, ...APPLICATIONS].indexOf(name) + 1}`

  /** For some seconds processes die, pause and lose their connections. */
  harass(): void {
    const random = this.world.random('saga faults')
    const between = ([low, high]: readonly [number, number]): number => random.between(low, high)
    const strike = (): void => {
      if (this.world.nowMs > HARASSED_MS) return
      this.world.after(between(random.pick(PAUSES_MS)), strike)
      const process = this.world.process(random.pick([...DATABASES, ...APPLICATIONS]))
      if (process === undefined) return
      switch (random.pick(['kill', 'power', 'pause', 'reset', 'leader'] as const)) {
        case 'kill':
          return this.kill(process, random.between(10, 5_000))
        case 'power':
          return this.kill(process, random.between(10, 5_000), 'power')
        case 'pause':
          process.pause()
          this.world.after(random.between(100, 6_000), () => process.resume())
          return
        case 'reset':
          return this.world.network.reset(process.host, this.hostOf(random.pick(DATABASES)))
        case 'leader': {
          const { leader } = this.fleet
          leader?.crash('killed')
          this.world.after(random.between(10, 2_000), () => leader?.start())
        }
      }
    }
    this.world.after(between(PAUSES_MS[0]!), strike)
  }

  /** Kills a process, and starts it again later. */
  kill(process: Pick<Process, 'name' | 'kill'>, downMs: number, death: 'killed' | 'power' = 'killed'): void {
    process.kill(death)
    this.world.after(downMs, () => this.restart(process.name))
  }

  async #runApplication(process: Process): Promise<void> {
    const { clock, randomFill } = process
    const random = (): number => process.random.uint32() / 2 ** 32
    const addresses = this.fleet.addresses.map((address) => {
      const [host = '', port] = address.split(':')
      return { host, port: Number(port) }
    })
    const port = new RemoteCoordinators({
      ...{ addresses, tls: undefined, name: process.name, clusterId: this.fleet.clusterId },
      ...{ network: process.network, clock, random, logger },
    })
    const concordat = Concordat.over(port, { logger }, { clock, random, randomFill })
    const resources = [resourceOf(process, DATABASES[0]!), resourceOf(process, DATABASES[1]!)] as const
    await this.run({ process, concordat, resources, random })
  }
}

function resourceOf(process: Process, name: string) {
  return simResource(process, { name, engine: 'postgres', sessions: SESSIONS, witness: false })
}

/** Retries an operation that failed while a database was down. */
export async function insist<T>(process: Process, work: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch {
      await sleep(process.clock, 200)
    }
  }
}
