import { systemClock, type Timer } from '../../base/index.ts'
import type { InspectedDatabase } from '../../coordinator/participants/index.ts'

/** Each look asks the database which sessions wait for which. */
const LOOK_MS = 5_000

/** What prepared branches hold up in a database. */
export interface DatabaseLook {
  readonly blockedSessions: number
  /** How far a prepared branch holds back PostgreSQL's vacuum. */
  readonly vacuumHeldXids: number
  /** Undefined where the server has no limit. */
  readonly slots: { readonly max: number; readonly used: number } | undefined
}

export interface DatabaseLooksParts {
  readonly databases: readonly InspectedDatabase[]
  /** Only the leader looks. */
  readonly isLeading: () => boolean
  /** The total time for which sessions were blocked. */
  readonly stoodStill: (database: string, seconds: number) => void
}

/** Looks into the databases while this coordinator leads. */
export class DatabaseLooks {
  /** The last look into each database that answered. */
  readonly found = new Map<string, DatabaseLook>()
  /** When each database last answered, in ms since 1970. */
  readonly lookedMs = new Map<string, number>()
  readonly #parts: DatabaseLooksParts
  readonly #busy = new Set<string>()
  readonly #timer: Timer

  constructor(parts: DatabaseLooksParts) {
    this.#parts = parts
    this.#timer = systemClock.every(LOOK_MS, () => this.#lookAll())
  }

  close(): void {
    systemClock.cancel(this.#timer)
  }

  #lookAll(): void {
    if (!this.#parts.isLeading()) return this.found.clear()
    for (const database of this.#parts.databases) void this.#look(database)
  }

  async #look({ name, look }: InspectedDatabase): Promise<void> {
    // A database that hangs is asked once.
    if (this.#busy.has(name)) return
    this.#busy.add(name)
    try {
      const { branches: own, otherClusters = [], unattributed, slots } = await look()
      // A branch of any cluster blocks this database.
      const branches = [...own, ...otherClusters]
      const blockedSessions = branches.reduce((sum, branch) => sum + branch.sessionCount, unattributed.sessionCount)
      const vacuumHeldXids = Math.max(0, ...branches.map(({ vacuum }) => vacuum?.xids ?? 0))
      this.found.set(name, { blockedSessions, vacuumHeldXids, slots })
      this.lookedMs.set(name, systemClock.wallMs())
      if (blockedSessions > 0) this.#parts.stoodStill(name, (blockedSessions * LOOK_MS) / 1000)
    } catch {
      // `participant_up` says so.
      this.found.delete(name)
    }
    this.#busy.delete(name)
  }
}
