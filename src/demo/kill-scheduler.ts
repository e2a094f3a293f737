import type { Prng } from '../base/index.ts'
import type { ApplicationProcesses } from './application-processes.ts'
import type { DemoDatabases } from './demo-databases.ts'
import type { LocalEtcd, LocalEtcdMember, LocalServer } from './local-databases/index.ts'
import type { ServerProcess, Victim } from './local-fleet/index.ts'
import { type Coordinators, Killer } from './local-fleet/index.ts'
import type { ParticipantProcesses } from './participant-processes.ts'
import type { VictimKind } from './statistics.ts'
import { OUTAGE_BEGINS_MS, type Statistics } from './statistics.ts'

/** The longest time that a killed process stays down, in ms. */
const DOWN_MS_MAX = 1_500

/** About how long a restarted process needs until it serves, in ms. */
const WARM_UP_MS = 500

/** How often processes are killed, in ms. */
export type KillSchedule =
  /** A separate interval for each kind of process. */
  | {
      readonly leaderEveryMs: number
      readonly applicationEveryMs: number
      readonly participantEveryMs: number
      readonly databaseEveryMs: number
      readonly etcdEveryMs: number
    }
  /** One interval for all processes together. */
  | { readonly anyEveryMs: number }

export interface Leader {
  /** That of its process. */
  readonly name: string
  readonly term: number
}

interface KillSchedulerParts {
  /** All processes except applications. */
  readonly victims: readonly DemoVictim[]
  readonly applications: ApplicationProcesses
  readonly statistics: Statistics
  readonly prng: Prng
  /** The last known leader, if it runs. */
  readonly leader: () => Leader | undefined
  readonly say: (line: string) => void
  /** Called when a process could not be started again. */
  readonly onFailure: (line: string) => void
}

/** Chooses what the demo kills, and counts and announces each kill. */
export class KillScheduler {
  readonly #parts: KillSchedulerParts
  readonly #schedule: KillSchedule
  readonly #killer: Killer

  constructor(parts: KillSchedulerParts, schedule: KillSchedule) {
    this.#parts = parts
    this.#schedule = schedule
    this.#killer = new Killer({ victims: parts.victims, onFailure: ({ message }) => parts.onFailure(message) })
  }

  start(): void {
    const schedule = this.#schedule
    const killer = this.#killer
    if ('anyEveryMs' in schedule) return killer.every(schedule.anyEveryMs, () => this.#killAny())
    killer.every(schedule.leaderEveryMs, () => this.#killLeader())
    killer.every(schedule.applicationEveryMs, () => this.#killApplication())
    killer.every(schedule.participantEveryMs, () => this.#killOneOf('participant'))
    killer.every(schedule.databaseEveryMs, () => this.#killOneOf('database'))
    killer.every(schedule.etcdEveryMs, () => this.#killOneOf('etcd'))
  }

  /** Stops killing. Resolves when all killed processes have been restarted. */
  stop(): Promise<void> {
    return this.#killer.stop()
  }

  /**
   * With frequent kills, processes stay down for a shorter time, because a trip needs all companies and two
   * coordinators.
   */
  get #downMs(): number {
    const schedule = this.#schedule
    return 'anyEveryMs' in schedule ? Math.min(DOWN_MS_MAX, schedule.anyEveryMs / 3) : DOWN_MS_MAX
  }

  async #killAny(): Promise<void> {
    const { prng, victims, applications } = this.#parts
    const running = victims.filter(({ isRunning }) => isRunning)
    const chosen = prng.between(0, running.length + applications.names.length - 1)
    const victim = running[chosen]
    await (victim === undefined ? this.#killApplication() : this.#kill(victim))
  }

  async #killOneOf(kind: DemoVictim['kind']): Promise<void> {
    const running = this.#parts.victims.filter((victim) => victim.kind === kind && victim.isRunning)
    if (running.length > 0) await this.#kill(this.#parts.prng.pick(running))
  }

  /** Kills nothing else at the same time. A trip needs all companies, so the outage would have more than one cause. */
  async #killLeader(): Promise<void> {
    const { victims, statistics } = this.#parts
    await this.#untilAllWork()
    const leader = this.#parts.leader()
    // Without a leader there is nothing to kill until the next turn.
    if (leader === undefined || this.#killer.isStopped) return
    const killedMs = Date.now()
    statistics.watchOutage(killedMs)
    await this.#kill(victims.find((victim) => victim.name === leader.name)!)
    await this.#killer.until(() => Date.now() > killedMs + OUTAGE_BEGINS_MS + WARM_UP_MS)
  }

  /** Waits until everything runs and a trip has been booked since. */
  async #untilAllWork(): Promise<void> {
    const { victims, statistics } = this.#parts
    let sinceMs = Date.now()
    await this.#killer.until(() => {
      if (victims.some(({ isRunning }) => !isRunning)) sinceMs = Date.now()
      return statistics.lastCommitMs > sinceMs + WARM_UP_MS
    })
  }

  async #kill(victim: DemoVictim): Promise<void> {
    const { statistics, say } = this.#parts
    const leader = this.#parts.leader()
    if (leader?.name === victim.name) {
      say(`kill -9 ${victim.name}, the leader of term ${leader.term}`)
      statistics.countKill('leader', victim.name)
    } else {
      say(`kill -9 ${victim.name}`)
      statistics.countKill(victim.kind, victim.name)
    }
    await this.#killer.kill(victim)
    this.#killer.startLater(victim, this.#downMs, () => say(`restarted ${victim.name}`))
  }

  async #killApplication(): Promise<void> {
    const { applications, statistics, prng, say } = this.#parts
    const name = await applications.killOne(prng)
    if (name === undefined) return
    statistics.countKill('application', 'applications')
    say(`kill -9 application ${name}, in the middle of its bookings`)
  }
}

export interface DemoVictim extends Victim {
  readonly kind: Exclude<VictimKind, 'leader' | 'application'>
}

/** Everything that the demo kills, except the applications. */
export function victimsOf(
  fleet: Coordinators,
  participants: ParticipantProcesses,
  databases: DemoDatabases,
  etcd: LocalEtcd | undefined,
): readonly DemoVictim[] {
  return [
    ...fleet.processes.map((process) => processVictim(process, 'coordinator')),
    ...participants.processes.map((process) => processVictim(process, 'participant')),
    ...databases.servers.map(([name, server]) => databaseVictim(name, server)),
    ...(etcd?.members ?? []).map((member) => processVictim(member, 'etcd')),
  ]
}

function processVictim(process: ServerProcess | LocalEtcdMember, kind: DemoVictim['kind']): DemoVictim {
  return {
    name: process.name,
    kind,
    get isRunning() {
      return process.isRunning
    },
    kill: () => process.kill(),
    start: () => process.start(),
  }
}

/** A database server with all its sessions. */
function databaseVictim(company: string, server: LocalServer): DemoVictim {
  const product = server.kind === 'mariadb' ? 'MariaDB' : 'PostgreSQL'
  return {
    name: `the ${product} of ${company}`,
    kind: 'database',
    get isRunning() {
      return server.pid !== undefined
    },
    kill: () => server.kill(),
    start: () => server.restart(),
  }
}
