import { setTimeout as pause } from 'node:timers/promises'
import { unreachable } from '../../../src/base/index.ts'
import { workspace } from '../../../src/demo/local-databases/workspace.ts'
import type { ServerProcess } from '../../../src/demo/local-fleet/index.ts'
import type { Database } from '../../../test/isolation/database.support.ts'
import { applicationName } from '../system/applications.ts'
import { crash } from '../system/databases.ts'
import type { System } from '../system/system.ts'
import { OWNERS, SERVICES, type ServiceName } from '../workloads/checkout-model.ts'
import type { FaultKind, PlannedFault } from './plan.ts'

export interface InjectedFault {
  readonly kind: FaultKind
  readonly what: string
  /** The statement that started it. */
  readonly moment: string | undefined
  readonly fromMs: number
  /** When the victim was started or resumed, or the partition ended. */
  readonly toMs: number
  /** Whether it is known to have met a commit: a statement started it, and if it is a partition, bytes ran into it. */
  readonly hasHit: boolean
}

type Effect = Pick<InjectedFault, 'what'> & Partial<Pick<InjectedFault, 'hasHit'>>

/** If the statement does not come within this time, the fault starts without it. */
const AIM_MS_MAX = 5_000

/** Waits for the fault's moment, starts the fault, and ends it. */
export async function inject(fault: PlannedFault, system: System): Promise<InjectedFault> {
  const { statement, to } = fault.moment
  const isOfService = SERVICES.some((name) => name === to)
  const isAimedAt = (from: string, server: string): boolean =>
    isOfService ? from.startsWith(to) : from === applicationName(fault.slot) && server === to
  const leader = fault.kind.endsWith('leader') ? await system.leader() : undefined
  return new Promise((resolve, reject) => {
    // Synchronous, so that the fault has begun before the proxy passes the statement on.
    const start = (moment?: string, sender?: string): void => {
      clearTimeout(timer)
      system.network.arm(undefined)
      const fromMs = system.nowMs()
      strike(fault, system, leader, sender).then(
        ({ what, hasHit = true }) =>
          resolve({
            kind: fault.kind,
            what,
            moment,
            fromMs,
            toMs: system.nowMs(),
            hasHit: hasHit && moment !== undefined,
          }),
        reject,
      )
    }
    const timer = setTimeout(start, statement === undefined ? 0 : AIM_MS_MAX)
    if (statement === undefined) return
    system.network.arm({
      matches: (from, server, step) => isAimedAt(from, server) && step === statement,
      fire: (from) => start(isOfService ? `${statement} of ${from}` : `${statement} to ${to}`, from),
    })
  })
}

async function strike(
  fault: PlannedFault,
  system: System,
  leader: ServerProcess | undefined,
  sender: string | undefined,
): Promise<Effect> {
  const { kind, slot, moment } = fault
  const { applications, databases, network, fleet, services, signal } = system
  const application = applications.processAt(slot)
  const last = (): Promise<void> => pause(fault.durationMs, undefined, { signal })
  const healed = async (what: string): Promise<Effect> => {
    await last()
    const stalled = network.heal(fault.end)
    const end = fault.end === 'reset' ? 'then reset' : 'then delivered late'
    return { what: `${what}; connections stalled and ${end}: ${stalled}`, hasHit: stalled > 0 }
  }
  const crashAndRestart = async (database: Database): Promise<Effect> => {
    await crash(database)
    await last()
    await database.server.restart()
    return { what: database.product }
  }
  if (!['kill', 'pause', 'partition'].includes(kind)) await pause(fault.lagMs)
  switch (kind) {
    case 'kill':
      await application.kill()
      applications.askAbout(slot)
      await last()
      applications.start(slot)
      return { what: application.name }
    case 'pause':
      return paused(application, () => {
        applications.askAbout(slot)
        return last()
      })
    case 'partition':
      network.cut({ separates: (from, to) => from === application.name && to === moment.to, holds: fault.holds })
      applications.askAbout(slot)
      return healed(`${application.name} and ${moment.to}, ${fault.holds === 'both' ? 'both ways' : 'replies only'}`)
    case 'crash-postgres':
      return crashAndRestart(databases[0]!)
    case 'crash-mariadb':
      return crashAndRestart(databases[1]!)
    case 'kill-service': {
      // If the caller is committing, the victim is a replica that it may ask next.
      const replicas = services!.replicas.filter(({ port }) => port !== undefined)
      const replica =
        replicas.find(({ process }) => process.name === sender) ?? replicas[fault.durationMs % replicas.length]!
      await services!.kill(replica)
      await last()
      replica.process.start()
      return { what: replica.process.name }
    }
    case 'crash-database': {
      const at = moment.to === 'PostgreSQL' ? 0 : OWNERS.indexOf(moment.to as ServiceName)
      const { what } = await crashAndRestart(databases[at]!)
      return { what: `${what} of ${OWNERS[at]}` }
    }
    case 'kill-leader':
      await leader!.kill()
      await last()
      leader!.start()
      return { what: leader!.name }
    case 'pause-leader':
      return paused(leader!, last)
    case 'partition-leader':
      // Applications and databases still reach it, so a deposed leader has every chance to act.
      network.cut({
        separates: (...ends) => ends.includes(leader!.name) && ends.every((end) => end.startsWith('coordinator')),
        holds: 'both',
      })
      return healed(`${leader!.name} and its followers, both ways`)
    case 'kill-all':
      await Promise.all([system.killProcesses(), ...databases.map(crashAndRestart)])
      system.startProcesses()
      return { what: fleet === undefined ? 'applications and databases' : 'applications, coordinators and databases' }
    default:
      return unreachable(kind)
  }
}

async function paused(victim: ServerProcess, meanwhile: () => Promise<void>): Promise<Effect> {
  // A stopped process would not notice that this one has been killed.
  workspace().guard(victim.pid!, 'KILL')
  victim.signal('SIGSTOP')
  try {
    await meanwhile()
  } finally {
    victim.signal('SIGCONT')
    workspace().unguard(victim.pid!)
  }
  return { what: victim.name }
}
