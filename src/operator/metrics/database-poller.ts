import { systemClock, type Timer } from '../../base/index.ts'
import type { InspectedDatabase } from '../../coordinator/participants/index.ts'

/** Each poll queries which sessions block which. */
const POLL_MS = 5_000

/** What prepared branches block in a database. */
export interface DatabaseSample {
  readonly blockedSessions: number
  /** How far a prepared branch holds back PostgreSQL's vacuum. */
  readonly vacuumHeldXids: number
  /** Undefined where the server has no limit. */
  readonly slots: { readonly max: number; readonly used: number } | undefined
}

export interface DatabasePollerParts {
  readonly databases: readonly InspectedDatabase[]
  /** Only the leader polls. */
  readonly isLeading: () => boolean
  /** Reports the time for which sessions were blocked, summed over the sessions. */
  readonly addBlockedTime: (database: string, seconds: number) => void
}

/** Polls the databases while this coordinator is the leader. */
export class DatabasePoller {
  /** The latest sample of each database that answered. */
  readonly found = new Map<string, DatabaseSample>()
  /** When each database last answered, in ms since 1970. */
  readonly sampledAtMs = new Map<string, number>()
  readonly #parts: DatabasePollerParts
  readonly #busy = new Set<string>()
  readonly #timer: Timer

  constructor(parts: DatabasePollerParts) {
    this.#parts = parts
    this.#timer = systemClock.every(POLL_MS, () => this.#pollAll())
  }

  close(): void {
    systemClock.cancel(this.#timer)
  }

  #pollAll(): void {
    if (!this.#parts.isLeading()) return this.found.clear()
    for (const database of this.#parts.databases) void this.#poll(database)
  }

  async #poll({ name, look }: InspectedDatabase): Promise<void> {
    // At most one query per database, so that queries do not pile up on one that hangs.
    if (this.#busy.has(name)) return
    this.#busy.add(name)
    try {
      const { branches: own, otherClusters = [], unattributed, slots } = await look()
      // A branch of any cluster blocks this database.
      const branches = [...own, ...otherClusters]
      const blockedSessions = branches.reduce((sum, branch) => sum + branch.sessionCount, unattributed.sessionCount)
      const vacuumHeldXids = Math.max(0, ...branches.map(({ vacuum }) => vacuum?.xids ?? 0))
      this.found.set(name, { blockedSessions, vacuumHeldXids, slots })
      this.sampledAtMs.set(name, systemClock.wallMs())
      if (blockedSessions > 0) this.#parts.addBlockedTime(name, (blockedSessions * POLL_MS) / 1000)
    } catch {
      // The gauge `participant_up` reports the failure.
      this.found.delete(name)
    }
    this.#busy.delete(name)
  }
}
