import { type Clock, type NodeId, parseJson, sleep, toError } from '../../base/index.ts'
import type { Member } from '../decision-log/index.ts'
import { type MembersRequest, TransferFailedError } from '../decision-log/index.ts'
import type { Replica } from '../replica/index.ts'
import { LogMembersError } from './errors.ts'

const REQUEST_CHARACTERS_MAX = 16_384
/** The delay before a request is retried. */
const RETRY_MS = 50

/** Transient refusals. Requests are idempotent, so they are retried after these. */
const TRANSIENT: ReadonlySet<string> = new Set([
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
  readonly replica: Pick<Replica, 'changeMembers' | 'transferLeadership' | 'members' | 'leader'>
  readonly clock: Clock
  readonly isLeading: () => boolean
  readonly isStopped: () => boolean
  /** Sends a request to the leader in another process. */
  readonly ask: (method: string, json: string) => Promise<string>
}

interface TransferRequest {
  /** Undefined: the node with the most complete log. */
  readonly to: NodeId | undefined
  /** The leader that the caller wants replaced. A repeated request may reach its successor. */
  readonly from?: NodeId | undefined
  /** How long the leader waits for an answer of that node. */
  readonly waitMs?: number
}

/**
 * Changes the members and the leader, from any node. Only the leader can do it, so followers forward their requests.
 */
export class LogMembers {
  readonly #options: LogMembersOptions

  constructor(options: LogMembersOptions) {
    this.#options = options
  }

  /**
   * Adds a node as a learner, and promotes it once it has caught up.
   *
   * @throws LogMembersError
   */
  async add(member: Member, timeoutMs: number): Promise<void> {
    const deadlineMs = this.#options.clock.monotonicMs() + timeoutMs
    await this.#change({ kind: 'add', ...member }, deadlineMs)
    await this.#change({ kind: 'promote', nodeId: member.nodeId }, deadlineMs)
  }

  /** @throws LogMembersError */
  async remove(nodeId: NodeId, timeoutMs: number): Promise<void> {
    await this.#change({ kind: 'remove', nodeId }, this.#options.clock.monotonicMs() + timeoutMs)
  }

  /** @param to undefined: the node with the most complete log @throws LogMembersError */
  async transfer(to: NodeId | undefined, timeoutMs: number): Promise<void> {
    const { clock, replica } = this.#options
    const deadlineMs = clock.monotonicMs() + timeoutMs
    let from: NodeId | undefined
    const body = (): TransferRequest => {
      from ??= replica.leader
      return { to, from, waitMs: deadlineMs - clock.monotonicMs() }
    }
    await this.#request('transfer', body, deadlineMs)
  }

  /**
   * Executes a request from another node.
   *
   * @returns JSON
   */
  async answer(method: string, json: string): Promise<string> {
    const { replica } = this.#options
    const body = parseJson(json, REQUEST_CHARACTERS_MAX)
    if (method === 'change') await replica.changeMembers(body as MembersRequest)
    else if (method === 'transfer') await this.#transferHere(body as TransferRequest)
    else throw new LogMembersError('UNKNOWN_METHOD', `this release does not know the request ${method}`, false)
    return '{}'
  }

  /**
   * A leader cannot transfer to a voter that has not responded yet, as after an election or that voter's restart. So
   * this retries for up to `waitMs`.
   */
  async #transferHere({ to, from, waitMs = 0 }: TransferRequest): Promise<void> {
    const { replica, clock, isLeading, isStopped } = this.#options
    const deadlineMs = clock.monotonicMs() + waitMs
    const isDone = (): boolean =>
      to === undefined ? (from ?? replica.leader) !== replica.leader : to === replica.leader
    while (!isLeading() || !isDone()) {
      try {
        await replica.transferLeadership(to)
        return
      } catch (error) {
        if (!this.#isSilent(to, error) || clock.monotonicMs() >= deadlineMs || isStopped()) throw error
      }
      await sleep(clock, RETRY_MS)
    }
  }

  /** Whether a transfer failed only because `to`, or else each other voter, does not answer. */
  #isSilent(to: NodeId | undefined, error: unknown): boolean {
    if (!(error instanceof TransferFailedError)) return false
    const { replica } = this.#options
    const targets = replica
      .members()
      .members.filter(
        ({ nodeId, role }) => role === 'voter' && (to === undefined ? nodeId !== replica.leader : nodeId === to),
      )
    if (error.reason === 'noTarget') return targets.length > 0
    return (
      error.reason === 'unfit' && targets.some(({ problems }) => problems?.some(({ kind }) => kind === 'unreachable'))
    )
  }

  #change(request: MembersRequest, deadlineMs: number): Promise<void> {
    return this.#request('change', () => request, deadlineMs)
  }

  async #request(
    method: 'change' | 'transfer',
    body: () => MembersRequest | TransferRequest,
    deadlineMs: number,
  ): Promise<void> {
    const { clock, isLeading, isStopped, ask } = this.#options
    for (;;) {
      const json = JSON.stringify(body())
      try {
        await (isLeading() ? this.answer(method, json) : ask(method, json))
        return
      } catch (thrown) {
        const { code = '', message, retryable = false } = toError(thrown) as CodedError
        if (code === 'MEMBERS_UNCHANGED') return
        const isLate = clock.monotonicMs() >= deadlineMs || isStopped()
        if (!TRANSIENT.has(code) || isLate)
          throw new LogMembersError(code, messageFor(code, message, isLate), retryable)
      }
      await sleep(clock, RETRY_MS)
    }
  }
}

/** An error with the optional fields that a refusal carries. */
export interface CodedError extends Error {
  readonly code?: string
  readonly retryable?: boolean
}

/** Rewords the replica's messages, which name CLI commands that do not apply to a `ReplicatedLog`. */
function messageFor(code: string, message: string, isLate: boolean): string {
  if (code === 'MEMBERS_UNKNOWN_MEMBER') return 'there is no such member; see status().members. Nothing was changed'
  if (code === 'MEMBERS_QUORUM_UNSAFE')
    return 'afterwards, too few of the members would be alive to make a majority, and the log would stall. Nothing was changed; start the other nodes first'
  if (code === 'TRANSFER_FAILED') return message
  return isLate ? `the change is not complete yet, and may still take effect; call it again. ${message}` : message
}
