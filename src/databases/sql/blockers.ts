import { type Clock, sleep, waitAtMost } from '../../base/index.ts'
import { detached } from './context/context.ts'

/** The longest delay of a timeout's error. An abort first waits for the running statement, which usually takes longer than the search. */
const SEARCH_MS_MAX = 1_500

/** A younger branch is probably about to end, so it is named only if it is seen to block. */
const SUSPECT_MS = 1_000
const NAMED_MAX = 3

/** InnoDB refreshes its tables of lock waits only when no session has read them for 100 ms. */
const PAUSE_MS = 110

/** A prepared transaction, also of another transaction manager. */
export interface Blocker {
  readonly gid: string
  readonly ageMs: number
  /** The sessions that wait for it, directly or not. Undefined if the server hides them. InnoDB gives all branches the same. */
  readonly sessions: readonly string[] | undefined
  /** Those of them that want one of its own locks, if there may be others. */
  readonly direct?: readonly string[]
}

/** Finds the prepared branches that a statement waits for. Transactions behind one row time out together, so they share a search. */
export class BlockerSearch {
  readonly #resource: string
  readonly #clock: Clock
  readonly #list: () => Promise<readonly Blocker[]>
  #listing: Promise<readonly Blocker[]> | undefined
  /** The search for `awaitedBy` that has not begun yet, and the pause before it. */
  #next: Promise<readonly Blocker[]> | undefined
  #pause: Promise<void> = Promise.resolve()

  constructor(resource: string, clock: Clock, list: () => Promise<readonly Blocker[]>) {
    this.#resource = resource
    this.#clock = clock
    this.#list = list
  }

  /**
   * @param waiter returns the session's id while its statement runs. If the pool is full, the search begins only after the cancel
   * @returns a clause for an error message. Never rejects
   */
  async describe(waiter: () => string | undefined): Promise<string | undefined> {
    this.#listing ??= detached(this.#list)
      .catch(() => [])
      .finally(() => {
        this.#listing = undefined
      })
    const blockers = await waitAtMost(this.#clock, SEARCH_MS_MAX, this.#listing)
    return describeBlockers(this.#resource, blockers ?? [], waiter())
  }

  /** See `BranchSession.preparedBlockers`. Callers share the next search, because a running one may show an earlier wait of `session`. */
  async awaitedBy(session: string): Promise<readonly string[]> {
    this.#next ??= this.#pause.then(() => {
      const listing = detached(this.#list).catch(() => [])
      this.#next = undefined
      this.#pause = listing.then(() => sleep(this.#clock, PAUSE_MS))
      return listing
    })
    return (await this.#next).filter((each) => (each.direct ?? each.sessions)?.includes(session)).map(({ gid }) => gid)
  }
}

/** @param session undefined if its wait could not be seen */
export function describeBlockers(
  resource: string,
  blockers: readonly Blocker[],
  session: string | undefined,
): string | undefined {
  const isSeen = session !== undefined && blockers.every(({ sessions }) => sessions !== undefined)
  const blocking = blockers.filter(({ sessions = [] }) => (isSeen ? sessions.includes(session) : sessions.length > 0))
  const found = isSeen || blocking.length > 0 ? blocking : blockers.filter(({ ageMs }) => ageMs >= SUSPECT_MS)
  if (found.length === 0) return undefined
  const names = found.toSorted((a, b) => b.ageMs - a.ageMs).map(({ gid }) => gid)
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ''
  const which = names.length === 1 ? 'the prepared branch' : 'one of the prepared branches'
  return `it ${isSeen ? 'waited' : 'may have waited'} in "${resource}" for ${which} ${names.slice(0, NAMED_MAX).join(', ')}${more} (see concordat in-doubt)`
}
