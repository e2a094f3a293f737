import { type Clock, type NodeId, sleep, toError } from '../base/index.ts'
import type { Member, MembersRequest, Replica } from '../replica/index.ts'
import { LogMembersError } from './errors.ts'

/** The pause before a request is repeated. */
const RETRY_MS = 50

/** These refusals pass by themselves, and a request may be repeated: what is done already is not done again. */
const PASSING: ReadonlySet<string> = new Set([
  'NOT_LEADER',
  'CONNECTION_CLOSED',
  'MEMBERS_OUTCOME_UNKNOWN',
  'MEMBERS_NOT_READY',
  'MEMBERS_CHANGE_PENDING',
  'MEMBERS_TRANSFERRING',
  'MEMBERS_NOT_CAUGHT_UP',
  'MEMBERS_NO_ANSWER',
])

export interface LogMembersOptions {
  readonly replica: Pick<Replica, 'changeMembers' | 'transferLeadership' | 'leader'>
  readonly clock: Clock
  readonly isLeading: () => boolean
  readonly isStopped: () => boolean
  /** Asks the leader in another process. */
  readonly ask: (method: string, json: string) => Promise<string>
}

/** Changes the members and the leader, from any node. Only the leader can do it, so followers ask it. */
export class LogMembers {
  readonly #options: LogMembersOptions

  constructor(options: LogMembersOptions) {
    this.#options = options
  }

  /** Adds a node; when it has the log, makes it a voter. @throws LogMembersError */
  async add(member: Member, timeoutMs: number): Promise<void> {
    const deadlineMs = this.#options.clock.monotonicMs() + timeoutMs
    await this.#request('change', { kind: 'add', ...member }, deadlineMs)
    await this.#request('change', { kind: 'promote', nodeId: member.nodeId }, deadlineMs)
  }

  /** @throws LogMembersError */
  async remove(nodeId: NodeId, timeoutMs: number): Promise<void> {
    await this.#request('change', { kind: 'remove', nodeId }, this.#options.clock.monotonicMs() + timeoutMs)
  }

  /** @param to undefined: the node with the most complete log @throws LogMembersError */
  async transfer(to: NodeId | undefined, timeoutMs: number): Promise<void> {
    await this.#request('transfer', { to }, this.#options.clock.monotonicMs() + timeoutMs)
  }

  /** Carries out a request of another node. @returns JSON */
  async answer(method: string, json: string): Promise<string> {
    const { replica } = this.#options
    const question = JSON.parse(json)
    if (method === 'change') await replica.changeMembers(question as MembersRequest)
    else if (method === 'transfer') await this.#transferHere((question as { readonly to?: NodeId }).to)
    else throw new LogMembersError('UNKNOWN_METHOD', `this release does not know the request ${method}`, false)
    return '{}'
  }

  async #transferHere(to: NodeId | undefined): Promise<void> {
    const { replica, isLeading } = this.#options
    if (to === undefined || to !== replica.leader || !isLeading()) await replica.transferLeadership(to)
  }

  async #request(
    method: 'change' | 'transfer',
    question: MembersRequest | { readonly to: NodeId | undefined },
    deadlineMs: number,
  ): Promise<void> {
    const { clock, isLeading, isStopped, ask } = this.#options
    const json = JSON.stringify(question)
    for (;;) {
      try {
        await (isLeading() ? this.answer(method, json) : ask(method, json))
        return
      } catch (thrown) {
        const { code = '', message, retryable = false } = toError(thrown) as Refusal
        if (code === 'MEMBERS_UNCHANGED') return
        const isLate = clock.monotonicMs() >= deadlineMs || isStopped()
        if (!PASSING.has(code) || isLate) throw new LogMembersError(code, wording(code, message, isLate), retryable)
      }
      await sleep(clock, RETRY_MS)
    }
  }
}

/** Any error, as a refusal. */
export interface Refusal extends Error {
  readonly code?: string
  readonly retryable?: boolean
}

/** The messages of coordinators name commands that a log does not have. */
function wording(code: string, message: string, isLate: boolean): string {
  if (code === 'MEMBERS_UNKNOWN_MEMBER') return 'there is no such member; see status().members. Nothing was changed'
  if (code === 'MEMBERS_QUORUM_UNSAFE')
    return 'afterwards, too few of the members would be alive to make a majority, and the log would stand still. Nothing was changed; start the other nodes first'
  return isLate ? `the change is not complete yet, and may still take effect; call it again. ${message}` : message
}
