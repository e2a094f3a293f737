import { describeCycle, type Txid, waitAtMost, warn } from '../../../base/index.ts'
import { type AnyResource, sessionAllocator } from '../../../databases/sql/index.ts'
import { databasesIn } from '../../branches/branch.ts'
import { DEFAULTS } from '../../defaults.ts'
import { tenantOf } from '../../tenants/tenant.ts'
import type { DecidingParts } from '../options.ts'
import { announcementsOf } from './announcements.ts'
import { limitBlocked } from './blocked-waiters.ts'
import { type Announcement, digestOf } from './notice.ts'
import { ServerWatch } from './server-watch.ts'
import { reachable, victimsOf } from './victims.ts'
import { idleBranches, type ServerOf, sessionOf, type Waiter } from './waiter.ts'

/**
 * A deadlock is sought in the state of these many milliseconds ago. The recent past is proven only if all readings were fast and missed no
 * notice, and a deadlock that has lasted longer is found further back.
 */
const LOOK_BACK_MS = [100, 200, 300, 450, 800, 1_600] as const
/** For this long after it was seen, an announcement leads to the servers in which its transaction waits. */
const TRAIL_MS = 1_000
/** A shorter wait does not earn a warning that it can't be examined. */
const WARN_AFTER_MS = 5_000
/** A cycle that its own server misses is rare, so a shorter wait does not cause a search for one. */
const MISSED_AFTER_MS = 1_000

export interface WaitMonitorParts extends DecidingParts {
  readonly deadlockDetection: boolean
}

/**
 * Ends the waits that no database ends by itself, without coordinators: deadlocks across databases, and those for a server that is down.
 *
 * A server knows which session waits for which, and only a transaction's own process knows its sessions. So a process whose transaction
 * waits, and blocks others, announces it on its servers. It follows the announcements of others from server to server, and aborts its own
 * transaction if that is the victim of a cycle. No process ever aborts another one's.
 */
export class WaitMonitor {
  readonly #parts: WaitMonitorParts
  /** By the digest of the database's name. */
  #databases: ReadonlyMap<number, AnyResource<unknown>> | undefined
  readonly #servers = new Map<string, ServerWatch>()
  #watched: ReadonlySet<ServerWatch> = new Set()
  readonly #warned = new Set<string>()

  constructor(parts: WaitMonitorParts) {
    this.#parts = parts
  }

  /** Call it every few dozen milliseconds, and last without waiters. @param all oldest first */
  check(all: readonly Waiter[]): void {
    if (all.length === 0 && this.#watched.size === 0) return
    const { deadlockDetection, settings } = this.#parts
    // With one deciding database, its outage stops all transactions anyway.
    const limitsBlocked = settings.isList
    const waiters = limitsBlocked ? limitBlocked(all, this.#serverOf) : all
    const suspects = deadlockDetection ? waiters.filter((waiter) => this.#isSuspect(waiter)) : []
    for (const suspect of suspects) if (idleBranches(suspect).length > 0) this.#warnIfHidden(suspect)
    const announcements = announcementsOf(deadlockDetection ? waiters : [], this.#serverOf, holdersBefore)
    const chased = reachable(announcements.keys(), (server) => this.#trailsFrom(server))
    const branches = (limitsBlocked ? all : suspects).flatMap(({ tx }) => databasesIn(tx.branches))
    const watched = new Set([...chased, ...branches.flatMap((branch) => this.#serverOf(branch) ?? [])])
    for (const server of this.#watched) if (!watched.has(server)) void server.stop()
    const isOpen = ({ txid }: Announcement): boolean => waiters.some(({ tx }) => tx.txid === txid && tx.isOpen)
    for (const server of watched) {
      const own = announcements.get(server) ?? []
      server.want({ isChasing: chased.has(server), announcements: () => own.filter(isOpen) })
    }
    this.#watched = watched
    if (chased.size > 0) this.#abortVictims(suspects, [...chased])
  }

  /** Resolves when its statements have ended, unless a server hangs. */
  async close(): Promise<void> {
    const running = [...this.#servers.values()].flatMap((server) => server.stop() ?? [])
    if (running.length > 0) await waitAtMost(this.#parts.clock, DEFAULTS.backoffMaxMs, Promise.all(running))
  }

  #isSuspect(waiter: Waiter): boolean {
    if (idleBranches(waiter).length > 0) return true
    const beforeMs = this.#parts.clock.monotonicMs() - MISSED_AFTER_MS
    return waiter.waits.some(
      ({ branch, sinceMs }) =>
        sinceMs <= beforeMs && !branch.isOpening && readerOf(branch.resource).lockWaits?.missesCycles?.(),
    )
  }

  #abortVictims(suspects: readonly Waiter[], servers: readonly ServerWatch[]): void {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const atMs of LOOK_BACK_MS.map((ms) => nowMs - ms)) {
      // A wait that began later is not the one in the cycle.
      const own = suspects.filter(({ waits }) => waits.every(({ sinceMs }) => sinceMs <= atMs))
      if (own.length === 0) return
      const { cycles, starved } = victimsOf(
        servers.map(({ name, digest, observations }) => ({ name, digest, ...observations.stateAt(atMs) })),
      )
      for (const waiter of own) {
        const cycle = cycles.find(({ victim }) => victim === waiter.tx.txid)
        if (cycle !== undefined)
          this.#abort(waiter, `it was the youngest in a distributed deadlock (${describeCycle(cycle)})`)
        else if (starved.includes(waiter.tx.txid))
          this.#abort(waiter, 'it waited for a session, and the transactions that hold them all waited for its locks')
      }
      // Another view of the same waits might choose a second victim.
      if (cycles.length + starved.length > 0) return
    }
  }

  #abort({ tx, waits }: Waiter, what: string): void {
    this.#parts.logger.info({ txid: tx.txid, cycle: what }, 'a distributed deadlock was found')
    tx.abortWait('deadlock', what, waits[0]!.branch.resource.name)
  }

  #trailsFrom({ observations }: ServerWatch): readonly ServerWatch[] {
    const { settings, clock } = this.#parts
    this.#databases ??= new Map(settings.resources.map((resource) => [digestOf(resource.name), resource]))
    const digests = observations.announcedSince(clock.monotonicMs() - TRAIL_MS).flatMap(({ waitsIn }) => waitsIn)
    return digests.flatMap((digest) => this.#watchOf(this.#databases?.get(digest)) ?? [])
  }

  readonly #serverOf: ServerOf = ({ resource }) => this.#watchOf(readerOf(resource))

  #watchOf(database: AnyResource<unknown> | undefined): ServerWatch | undefined {
    const view = database?.lockWaits?.view
    // The only session of a pool is the transaction's.
    if (database === undefined || view === undefined || database.sessionsMax === 1) return undefined
    const { name } = database
    let server = this.#servers.get(name)
    if (server === undefined && this.#parts.settings.resources.some((known) => known.name === name)) {
      server = new ServerWatch({ ...this.#parts, name, view })
      this.#servers.set(name, server)
    }
    return server
  }

  #warnIfHidden({ tx, waits }: Waiter): void {
    if (this.#parts.clock.monotonicMs() - waits[0]!.sinceMs < WARN_AFTER_MS) return
    for (const branch of databasesIn(tx.branches)) {
      const { name, lockWaits, sessionsMax } = readerOf(branch.resource)
      if (lockWaits?.view === undefined || branch.isOpening) continue
      const obstacle = this.#serverOf(branch)?.obstacle
      if (obstacle !== undefined) this.#warn(name, obstacle)
      else if (sessionsMax === 1) this.#warn(name, 'its pool has a single session, and detection needs a second')
      else if (sessionOf(branch) === undefined) this.#warn(name, 'a proxy hides the ids of its sessions')
    }
  }

  #warn(resource: string, why: string): void {
    if (this.#warned.has(resource)) return
    this.#warned.add(resource)
    const message = `deadlocks across databases that involve "${resource}" are not detected, and end only with a timeout: ${why}. See docs/guides/transactions.md`
    warn(this.#parts.logger, { resource }, message)
  }
}

function holdersBefore(txid: Txid): readonly Txid[] {
  return sessionAllocator.holdersBefore(txid)
}

/** The database through which the waits in `resource` are read. Unlike a tenant's pool, its own has a session that transactions leave free. */
function readerOf(resource: AnyResource<unknown>): AnyResource<unknown> {
  return tenantOf(resource)?.server ?? resource
}
