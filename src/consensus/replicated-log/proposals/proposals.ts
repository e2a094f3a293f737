import { assert } from '../../../base/index.ts'
import { type EntryHeader, encodeEntry } from './entry.ts'

/** A command that has been proposed and not yet applied. */
export interface CommandProposal {
  /** The encoded command. */
  readonly command: Uint8Array
  /** Default `command`. The value of a marker does not reach the state machine. */
  readonly kind?: EntryHeader['kind']
}

/** An entry that should be sent to the leader now. */
export interface DueEntry {
  readonly number: number
  readonly bytes: Buffer
}

/** One route to one leader: direct calls within its process, or a connection to it. */
interface Route {
  /** Counted from 1. */
  readonly id: number
  readonly term: number
}

/** A proposal whose entry the leader may have appended. */
interface Sent<P> {
  readonly proposal: P
  readonly route: Route
}

/**
 * The commands of one process that are not applied yet. Each is resent until it is applied, but never takes effect
 * twice. No replicated table of past commands is needed for that, because of three facts:
 *
 * 1. An entry counts only in the term that it names (state-machine-host.ts), and along a log the terms never decrease
 *    (Raft §5.3). So after an entry of a later term, no entry of an earlier one counts.
 * 2. A term has one leader, in one process. It reads the entries of a route in order, and none of a route after it has
 *    accepted the next one of the same node (log-listener.ts).
 * 3. So each new route begins with a marker. When the marker is applied here, the entries of earlier routes that have
 *    not been applied never will be, and their commands are sent again.
 *
 * A leader that refuses an entry has not appended it, so that command is sent again without a marker.
 */
export class Proposals<P extends CommandProposal> {
  readonly #run: number
  /** Proposals that are certainly not in the log, and not abandoned; oldest first. */
  readonly #due = new Set<P>()
  /** A cursor into `#due`. Everything before it was deleted, so restarting the iteration would skip over many holes. */
  #next = this.#due.values()
  /** By the number of the entry. Each entry has its own, also when its command is sent again. */
  readonly #sent = new Map<number, Sent<P>>()
  #lastNumber = 0
  #lastRoute = 0
  #route: Route | undefined
  /** The marker of the current route, while commands of earlier routes wait for it. */
  #marker: { readonly number: number | undefined } | undefined

  /** @param run a random number that no other process has */
  constructor(run: number) {
    this.#run = run
  }

  /** The term of the current route. */
  get term(): number | undefined {
    return this.#route?.term
  }

  add(proposal: P): void {
    this.#due.add(proposal)
  }

  /** Starts a new route, to the leader of `term`. Nothing more is sent through the previous one. */
  begin(term: number): void {
    assert(term >= (this.#route?.term ?? 0), 'this node never returns to an earlier term')
    this.#route = { id: ++this.#lastRoute, term }
    this.#marker = this.#sent.size > 0 ? { number: undefined } : undefined
  }

  /** The route ended. What was sent through it may still be applied. */
  end(): void {
    this.#route = undefined
    this.#marker = undefined
  }

  /** Returns the next entry to send to the leader. */
  take(): DueEntry | undefined {
    const route = this.#route
    if (route === undefined) return undefined
    if (this.#marker !== undefined && this.#marker.number === undefined) {
      const marker = this.#entry('marker', NO_COMMAND, route)
      this.#marker = marker
      return marker
    }
    const proposal = this.#nextDue()
    if (proposal === undefined) return undefined
    this.#due.delete(proposal)
    const entry = this.#entry(proposal.kind ?? 'command', proposal.command, route)
    this.#sent.set(entry.number, { proposal, route })
    return entry
  }

  /** The leader did not get this entry, or refused it: it is not in the log. */
  refused(number: number): void {
    if (this.#marker?.number === number) this.#marker = { number: undefined }
    const sent = this.#sent.get(number)
    if (sent === undefined) return
    this.#sent.delete(number)
    this.#due.add(sent.proposal)
  }

  /**
   * An entry of this process was applied, and counts.
   *
   * @returns its proposal, unless it was abandoned
   */
  applied(number: number): P | undefined {
    if (this.#marker?.number === number) this.#sendLostAgain()
    const sent = this.#sent.get(number)
    this.#sent.delete(number)
    return sent?.proposal
  }

  /**
   * Abandons a proposal.
   *
   * @returns true when it is not in the log, and never will be
   */
  giveUp(proposal: P): boolean {
    if (this.#due.delete(proposal)) return true
    for (const [number, sent] of this.#sent) if (sent.proposal === proposal) this.#sent.delete(number)
    return false
  }

  /** Abandons all proposals that may be in the log. */
  giveUpSent(): readonly P[] {
    const proposals = [...this.#sent.values()].map(({ proposal }) => proposal)
    this.#sent.clear()
    return proposals
  }

  #nextDue(): P | undefined {
    const { value, done } = this.#next.next()
    if (done !== true) return value
    // An iterator that has reached the end stays there.
    this.#next = this.#due.values()
    return this.#next.next().value
  }

  #sendLostAgain(): void {
    this.#marker = undefined
    for (const [number, { proposal, route }] of this.#sent) {
      if (route === this.#route) continue
      this.#sent.delete(number)
      this.#due.add(proposal)
    }
  }

  #entry(kind: 'command' | 'marker', command: Uint8Array, { term }: Route): DueEntry {
    const number = ++this.#lastNumber
    return { number, bytes: encodeEntry({ kind, run: this.#run, number, term }, command) }
  }
}

const NO_COMMAND = new Uint8Array(0)
