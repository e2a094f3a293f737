import * as z from 'zod'
import { type NodeId, parseJson, parseTxid, toError, truncate } from '../../base/index.ts'
import type { FleetLog } from '../../consensus/decision-log/index.ts'
import type { RecoverySource, Reply, TransactionView } from '../../protocol/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import type { Authorizer, Caller } from '../access/index.ts'
import type { AdminAnswer, AnswerTo, NodeStatus } from '../admin-api/index.ts'
import { type AdminMethod, type AdminParameters, REQUEST_SCHEMAS } from '../admin-api/schemas/index.ts'
import type { Approvals, RequireApproval } from './approvals.ts'
import { assertLeading } from './assert-leading.ts'
import type { BackupHandler } from './backup-handler.ts'
import type { CallerLog } from './caller-log.ts'
import { liftGuard, showGuard } from './guard-handler.ts'
import { heuristicsOf, InDoubtSurvey, type InDoubtSurveyParts } from './in-doubt/in-doubt-survey.ts'
import { MembersHandler } from './members-handler.ts'
import { type AuthorizedRequest, authorizeRequest, type RequestAuthor } from './request-author.ts'
import { BranchForcer } from './settle/branch-forcer.ts'
import { assertOwnCluster, SettleHandler } from './settle/settle-handler.ts'
import type { SettleParts } from './settle/settle-log.ts'
import type { ActivityRecorder } from './status/activity-recorder.ts'
import type { Reachability } from './status/reachability.ts'

interface AdminHandlerParts extends InDoubtSurveyParts, Omit<SettleParts, 'inDoubt'> {
  readonly access: Authorizer
  readonly approvals: Approvals
  readonly callerLog: CallerLog
  readonly log: FleetLog
  readonly backups: BackupHandler
  readonly status: () => NodeStatus
  /** Undefined if no console is configured. */
  readonly activity?: Pick<ActivityRecorder, 'history'> | undefined
  readonly reachability: Pick<Reachability, 'reportUnreachable'>
  readonly recovery: RecoverySource
  /** See `CoordinatorClient.tenantServers`. */
  readonly tenantServers?: readonly string[]
}

/** Bounded because requests are parsed on the thread that sends the leader's heartbeats. */
const REQUEST_CHARACTERS_MAX = 16_384

/** A frame holds four times as many bytes, enough for any string of this length in UTF-8. */
const ANSWER_CHARACTERS_MAX = 1_000_000

/** For each request, the function that answers it. */
type Methods = {
  readonly [M in AdminMethod]: (
    request: AdminParameters<M>,
    author: RequestAuthor,
  ) => AnswerTo<M> | Promise<AnswerTo<M>>
}

/**
 * Authorizes admin requests and dispatches them to their handlers. Any node answers `status` and `recent` from its local
 * state. Any node in contact with the leader answers `list`, `guard` and backup requests. Only the leader answers the others.
 */
export class AdminHandler {
  readonly #parts: AdminHandlerParts
  readonly #methods: Methods

  constructor(parts: AdminHandlerParts) {
    const { backups, approvals, reachability, status, activity, times } = parts
    const members = new MembersHandler(parts.node, parts.log)
    const inDoubt = new InDoubtSurvey(parts)
    const settle = new SettleHandler({ ...parts, inDoubt })
    const forcer = new BranchForcer({ ...parts, inDoubt })
    this.#parts = parts
    this.#methods = {
      status: ({ historyAfterMs }) => ({
        ...status(),
        ...(historyAfterMs !== undefined && activity && { history: activity.history(historyAfterMs) }),
      }),
      recent: (request) => times?.recent(request) ?? { transactions: [], causes: [] },
      'leader.missed': ({ node }, { caller }) => {
        reachability.reportUnreachable(caller.address, node)
        return {}
      },
      'tenants.servers': () => parts.tenantServers ?? [],
      databases: () => {
        assertLeading(parts.coordinator)
        return parts.resources.map(({ name }) => name)
      },
      'recovery.oldest': () => {
        assertLeading(parts.coordinator)
        // NaN becomes null.
        return { ageMs: parts.recovery.oldestInDoubtMs }
      },
      'recovery.resolve': () => {
        assertLeading(parts.coordinator)
        return parts.recovery.resolve()
      },
      outcome: (request) => this.#outcome(request),
      list: (request) => this.#list(request),
      'in-doubt': (request) => inDoubt.survey(request),
      'members.list': (request) => members.list(request),
      'members.add': ({ node, address, force }, author) =>
        members.change({ kind: 'add', nodeId: node, ...parseEndpoint(address) }, force, author),
      'members.promote': ({ node, replaces, force }, author) =>
        members.change({ kind: 'promote', nodeId: node, replaces }, force, author),
      'members.demote': ({ node, force }, author) => members.change({ kind: 'demote', nodeId: node }, force, author),
      'members.remove': ({ node, force }, author) => members.change({ kind: 'remove', nodeId: node }, force, author),
      transfer: ({ node }) => members.transfer(node),
      guard: () => showGuard(parts),
      'guard.lift': ({ reason }) => liftGuard(parts, reason),
      'backup.begin': () => backups.begin(),
      'backup.next': ({ id }) => backups.next(id),
      'backup.end': ({ id }) => backups.end(id),
      settle: (request) => settle.show(request),
      'settle.force': (request, author) => forcer.force(request, author),
      'settle.acknowledge': (request, { from }) => settle.acknowledge(request, from),
      'settle.list': ({ limit }) => settle.list(limit),
      approvals: () => {
        assertLeading(parts.coordinator)
        return approvals.answer()
      },
      approve: ({ code }, { caller }) => this.#approve(code, caller),
    }
  }

  /** @param sender the connection's authenticated identity; it is recorded with overrides, and logged */
  async ask(method: string, json: string, sender: Caller): Promise<AdminAnswer> {
    const given = this.#receive(method, json, sender)
    const [caller, parameters] = 'kind' in given ? [sender] : [given.caller, given.parameters]
    const answer = 'kind' in given ? given : await this.#answer(method, given).catch((error) => this.#refusalOf(error))
    this.#parts.callerLog.command(caller, method, parameters, answer)
    return answer
  }

  /** Checks the caller's role and parses the request. @returns the refusal, if either fails */
  #receive(method: string, json: string, sender: Caller): AuthorizedRequest | AdminAnswer {
    const { access, approvals } = this.#parts
    try {
      // Deny before parsing. The exception is a coordinator, which may forward a request that needs a role it lacks.
      const early = sender.isCoordinator ? undefined : access.denialOf(sender, method)
      const given =
        early ?? authorizeRequest(access, approvals, sender, method, parseJson(json, REQUEST_CHARACTERS_MAX))
      return 'code' in given ? refused(given.code, given.message) : given
    } catch (error) {
      return this.#refusalOf(error)
    }
  }

  async #answer(method: string, { parameters, caller, isAlone }: AuthorizedRequest): Promise<AdminAnswer> {
    const { access, approvals } = this.#parts
    if (!Object.hasOwn(REQUEST_SCHEMAS, method)) {
      return refused(
        'ADMIN_UNKNOWN_METHOD',
        `this coordinator does not support the request ${JSON.stringify(truncate(method, 40))}. It may be older than the command: upgrade it`,
      )
    }
    const from = describe(caller)
    const requireApproval: RequireApproval = () => {
      if (isAlone) return '; alone'
      if (!approvals.isNeeded) return ''
      const isRevoked = (): boolean => !access.callerWith(caller.address, caller.credentials).roles.has('operator')
      return approvals.require({ method, parameters, by: caller.name ?? caller.address, from, isRevoked })
    }
    const answer = await this.#execute(method as AdminMethod, parameters, { caller, from, requireApproval })
    const seesSessions = caller.isCoordinator || caller.roles.has('operator')
    return result(answer, seesSessions ? undefined : hideSessions)
  }

  /** @throws z.ZodError for invalid parameters */
  async #execute<M extends AdminMethod>(method: M, parameters: unknown, author: RequestAuthor): Promise<AnswerTo<M>> {
    return await this.#methods[method](REQUEST_SCHEMAS[method].parse(parameters) as AdminParameters<M>, author)
  }

  /** Executes an override that a second operator has approved. */
  async #approve(code: string, caller: Caller): Promise<AnswerTo<'approve'>> {
    const { approvals, coordinator } = this.#parts
    assertLeading(coordinator)
    const override = approvals.approvedBy(code, caller.name)
    const { method, parameters, from } = override
    const author = { caller, from, requireApproval: () => `; approved by ${describe(caller)}` }
    try {
      // Only these methods call `requireApproval`, so no others can be pending.
      const answer = await this.#execute(
        method as 'settle.force' | `members.${'add' | 'promote' | 'demote' | 'remove'}`,
        parameters,
        author,
      )
      approvals.done(override)
      return answer
    } catch (error) {
      // After a retryable error the override stays pending, so that the approval can be repeated.
      if ((error as { readonly retryable?: boolean }).retryable !== true) approvals.done(override)
      throw error
    }
  }

  async #list({ state, limit }: AdminParameters<'list'>): Promise<readonly TransactionView[]> {
    // After the barrier, this node has applied everything that was committed before the request.
    await this.#parts.log.readBarrier()
    const { coordinator } = this.#parts
    if (state === 'heuristic') return heuristicsOf(coordinator).slice(0, limit)
    if (state !== 'open') return coordinator.list({ state, limit })
    return coordinator.list({ limit }).filter((each) => each.state !== 'completed')
  }

  async #outcome({ txid: text, cluster, settle }: AdminParameters<'outcome'>): Promise<AnswerTo<'outcome'>> {
    const { clusterId, coordinator } = this.#parts
    assertOwnCluster(cluster, clusterId)
    const inquiry = { clusterId, txid: parseTxid(text), settle, isOrdered: settle }
    const reply = await new Promise<Reply>((resolve) => coordinator.inquire(inquiry, resolve))
    if (reply.kind === 'outcome') {
      const isForeign = reply.outcome.kind === 'unknown' && coordinator.isForeign(inquiry.txid)
      return isForeign ? { ...reply.outcome, foreign: true } : reply.outcome
    }
    throw Object.assign(new Error(reply.message), reply)
  }

  #refusalOf(thrown: unknown): AdminAnswer {
    const error = toError(thrown) as Error & {
      readonly code?: string
      readonly retryable?: boolean
      readonly leader?: NodeId
    }
    if (thrown instanceof SyntaxError || thrown instanceof z.ZodError) {
      const what = thrown instanceof z.ZodError ? z.prettifyError(thrown) : error.message
      return refused('ADMIN_BAD_QUESTION', `the request is invalid: ${what}`)
    }
    return {
      kind: 'refused',
      code: error.code ?? 'INTERNAL',
      message: error.message,
      retryable: error.retryable ?? false,
      leader: error.leader,
    }
  }
}

function describe({ address, name }: Caller): string {
  return name === undefined ? address : `${address}, ${name}`
}

/** Viewers see how many sessions a branch blocks, but not their users and statements. */
function hideSessions(key: string, value: unknown): unknown {
  return key === 'sessions' ? [] : value
}

function result(value: unknown, replace?: (key: string, value: unknown) => unknown): AdminAnswer {
  const json = JSON.stringify(value, replace)
  if (json.length <= ANSWER_CHARACTERS_MAX) return { kind: 'result', json }
  return refused('ADMIN_ANSWER_TOO_LARGE', 'the answer is too large for one message; request fewer items with --limit')
}

function refused(code: string, message: string): AdminAnswer {
  return { kind: 'refused', code, message, retryable: false, leader: undefined }
}
