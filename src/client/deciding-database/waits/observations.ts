import type { LockWait } from '../../../databases/sql/index.ts'
import { type Announcement, type Notice, wordsOf } from './notice.ts'

/** An announcement that was not seen for this long is forgotten. */
const FORGET_MS = 2_000

/** A reading shows the server at some time between these two, on this process's clock. */
export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

/** What was certainly true on one server at one time. */
export interface ServerState {
  readonly announcements: readonly Announcement[]
  readonly mayMissCycle?: boolean
  blockersOf(session: number): readonly number[]
}

interface ObservedWait {
  readonly id: string
  /** Each with the time since which it certainly blocks. */
  readonly blockers: ReadonlyMap<number, number>
  /** The same for a prepared branch. */
  readonly preparedSinceMs: number | undefined
}

interface ObservedAnnouncement {
  readonly announcement: Announcement
  readonly serial: number
  readonly sinceMs: number
  readonly untilMs: number
  /** The start of the latest reading that showed it. */
  readonly seenMs: number
}

/**
 * Turns the readings of one server into periods in which something was certainly true. Readings of several servers are never simultaneous,
 * and sessions pass from one transaction to the next, so only such periods can prove that all waits of a cycle existed together.
 *
 * 1. A wait that two readings show with the same id has lasted from the end of the first to the start of the second.
 * 2. An announcement was true when its notice was composed, which may be long before it is read. But that was after every reading which
 *    showed an earlier notice. So one that is repeated has lasted from its first reading to the last reading of the previous notice.
 */
export class Observations {
  /** The latest reading of the waits shows them at this time or later. */
  readMs = Number.NEGATIVE_INFINITY
  /** Whether that reading had a wait for a metadata lock. Without one, the server finds its own cycles. */
  mayMissCycle = false
  #waits: ReadonlyMap<number, ObservedWait> = new Map()
  #blockers: ReadonlySet<number> = new Set()
  readonly #announcements = new Map<string, ObservedAnnouncement>()

  noteWaits(waits: readonly LockWait[], { fromMs, toMs }: Period): void {
    const observe = ({ session, wait: id, blockers, isForPrepared }: LockWait): [number, ObservedWait] => {
      const known = this.#waits.get(Number(session))
      const before = known?.id === id ? known : undefined
      const since = blockers.map(Number).map((blocker) => [blocker, before?.blockers.get(blocker) ?? toMs] as const)
      const preparedSinceMs = isForPrepared ? (before?.preparedSinceMs ?? toMs) : undefined
      return [Number(session), { id, blockers: new Map(since), preparedSinceMs }]
    }
    this.#waits = new Map(waits.map(observe))
    this.#blockers = new Set(waits.flatMap(({ blockers }) => blockers.map(Number)))
    this.readMs = fromMs
    this.mayMissCycle = waits.some(({ isForMetadata }) => isForMetadata)
  }

  /** @param source keeps apart the notices that are numbered independently */
  noteNotice(source: 'own' | 'server', { serial, announcements }: Notice, { fromMs, toMs }: Period): void {
    for (const [key, { seenMs }] of this.#announcements)
      if (fromMs - seenMs > FORGET_MS) this.#announcements.delete(key)
    for (const announcement of announcements) {
      const key = `${source} ${wordsOf(announcement).join()}`
      const before = this.#announcements.get(key)
      if (before !== undefined && serial < before.serial) continue
      const untilMs = before === undefined ? -Infinity : serial > before.serial ? before.seenMs : before.untilMs
      this.#announcements.set(key, { announcement, serial, sinceMs: before?.sinceMs ?? toMs, untilMs, seenMs: fromMs })
    }
  }

  /** Includes those that are not proven. */
  announcedSince(sinceMs: number): readonly Announcement[] {
    return [...this.#announcements.values()].filter(({ seenMs }) => seenMs >= sinceMs).map((each) => each.announcement)
  }

  /** Whether another session waited for this one at the latest reading. */
  isBlocking(session: number): boolean {
    return this.#blockers.has(session)
  }

  /** The sessions that have waited for a prepared branch for at least `ms`, and those that wait for them. */
  behindPrepared(ms: number): ReadonlySet<number> {
    const waits = [...this.#waits]
    const lasting = waits.filter(([, { preparedSinceMs = Infinity }]) => this.readMs - preparedSinceMs >= ms)
    const found = new Set(lasting.map(([session]) => session))
    // A loop over a set also visits the elements that are added meanwhile.
    for (const front of found) for (const [session, { blockers }] of waits) if (blockers.has(front)) found.add(session)
    return found
  }

  /** Leaves out the waits that have ended since. */
  stateAt(atMs: number): ServerState {
    const proven = [...this.#announcements.values()].filter(
      ({ sinceMs, untilMs }) => sinceMs <= atMs && atMs <= untilMs,
    )
    const waits = atMs <= this.readMs ? this.#waits : undefined
    return {
      announcements: proven.map(({ announcement }) => announcement),
      mayMissCycle: this.mayMissCycle,
      blockersOf: (session) =>
        [...(waits?.get(session)?.blockers ?? [])].flatMap(([blocker, sinceMs]) => (sinceMs <= atMs ? [blocker] : [])),
    }
  }
}
