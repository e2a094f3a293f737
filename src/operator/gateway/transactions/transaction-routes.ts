import {
  type BranchId,
  type Clock,
  type ClusterId,
  makeGid,
  parseTraceContext,
  sleep,
  type Txid,
  txidTimeMs,
} from '../../../base/index.ts'
import type { TxidSource } from '../../../client/index.ts'
import type { ServerConfig } from '../../../coordinator/config/index.ts'
import { configuredWitnessTable } from '../../../coordinator/config/index.ts'
import type { BranchRecord } from '../../../protocol/index.ts'
import {
  type CoordinatorClient,
  databaseParticipantName,
  formatBranchTicket,
  type Reply,
  refusal,
} from '../../../protocol/index.ts'
import { type GatewayResponse, InvalidRequestError, json, problemResponse, read } from '../http/response.ts'
import type { GatewayRequest, GatewayRoute } from '../http/route.ts'
import { CALLER_OPEN_MAX, type OpenTransactions } from './open-transactions.ts'
import { abortResponse, commitResponse, inquiryResponse } from './outcome-responses.ts'
import { beginRequest, branchesRequest, txidSchema, waitMsSchema } from './schemas.ts'

/** How long the coordinators collect votes, and how long a caller waits for the decision. */
const VOTES_MS_MAX = 30_000
const ANSWER_MS_MAX = 35_000
/** How often a long poll asks for the outcome. */
const POLL_MS = 250
/** The minimum time that an inquiry waits for a leader, even with `waitMs=0`. */
const ASK_MS_MIN = 5_000

export interface TransactionRoutesParts {
  readonly coordinators: Pick<CoordinatorClient, 'commit' | 'abort' | 'inquire'>
  readonly txids: TxidSource
  readonly open: OpenTransactions
  /** Called when a transaction begins. */
  readonly begun: () => void
  readonly config: Pick<ServerConfig, 'cluster' | 'resources' | 'participants'>
  readonly clock: Clock
}

/** Transactions for programs in any language: begin, commit, abort, and ask for the outcome. */
export class TransactionRoutes {
  readonly routes: readonly GatewayRoute[]
  readonly #parts: TransactionRoutesParts
  readonly #clusterId: ClusterId

  constructor(parts: TransactionRoutesParts) {
    this.#parts = parts
    this.#clusterId = parts.config.cluster
    const path = '/v1/transactions/{txid}'
    this.routes = [
      { method: 'GET', path, action: 'outcome', handle: (request) => this.#poll(request) },
      { method: 'POST', path: '/v1/transactions', action: 'commit', handle: (request) => this.#begin(request) },
      { method: 'POST', path: `${path}/commit`, action: 'commit', handle: (request) => this.#commit(request) },
      { method: 'POST', path: `${path}/abort`, action: 'abort', handle: (request) => this.#abort(request) },
      {
        method: 'POST',
        path: `${path}/outcome`,
        action: 'outcome with settle',
        handle: (each) => this.#presumeAbort(each),
      },
    ]
  }

  async #begin({ body, caller }: GatewayRequest): Promise<GatewayResponse> {
    const { participants, timeoutMs } = read(beginRequest, body)
    for (const name of participants) this.#checkName(name)
    const { txids, open, begun } = this.#parts
    const { txid, issuer } = txids.next()
    // P9: the caller prepares its branches itself, so the txid must be claimed before the caller gets it.
    const refused = await issuer?.claim(txid, ASK_MS_MIN)
    if (refused !== undefined) return problemResponse(503, refused.code, refused.message)
    if (!open.begin(txid, caller.name ?? '', timeoutMs)) {
      const message = `too many transactions are open here: ${CALLER_OPEN_MAX} for one caller, 10,000 for all. End some, or try again`
      return problemResponse(429, 'HTTP_TOO_MANY_OPEN', message)
    }
    begun()
    return json(201, {
      txid,
      branches: participants.map((name, at) => this.#branch(txid, at as BranchId, name, timeoutMs)),
    })
  }

  #branch(txid: Txid, branch: BranchId, participant: string, timeoutMs: number): object {
    const database = this.#parts.config.resources.find(({ name }) => name === participant)
    const cluster = this.#clusterId
    if (database !== undefined) return { branch, participant, ...statementsFor(database, cluster, txid, branch) }
    return { branch, participant, ticket: formatBranchTicket({ cluster, txid, branch, participant, timeoutMs }) }
  }

  async #commit({ parameters, body, headers }: GatewayRequest): Promise<GatewayResponse> {
    const txid = read(txidSchema, parameters.txid)
    const branches = this.#branchesIn(body)
    const trace = parseTraceContext(headers.traceparent, headers.tracestate)
    const limits = { timeoutMs: VOTES_MS_MAX, answerMs: ANSWER_MS_MAX }
    const request = { clusterId: this.#clusterId, txid, branches, trace, ...limits }
    return commitResponse(txid, this.#recordReply(txid, await this.#parts.coordinators.commit(request)))
  }

  async #abort({ parameters, body }: GatewayRequest): Promise<GatewayResponse> {
    const txid = read(txidSchema, parameters.txid)
    const branches = this.#branchesIn(body)
    const request = { clusterId: this.#clusterId, txid, participant: undefined, branches }
    return abortResponse(txid, this.#recordReply(txid, await this.#parts.coordinators.abort(request, ANSWER_MS_MAX)))
  }

  /** The application gave up: a transaction that no coordinator has a record of is presumed aborted. */
  async #presumeAbort({ parameters }: GatewayRequest): Promise<GatewayResponse> {
    const txid = read(txidSchema, parameters.txid)
    this.#parts.open.end(txid)
    const request = { clusterId: this.#clusterId, txid, settle: true }
    return inquiryResponse(txid, await this.#parts.coordinators.inquire(request, ANSWER_MS_MAX))
  }

  /** Waits for a decision for up to `waitMs`. */
  async #poll({ parameters, query, signal }: GatewayRequest): Promise<GatewayResponse> {
    const txid = read(txidSchema, parameters.txid)
    const waitMs = read(waitMsSchema, query.get('waitMs') ?? 0)
    const { clock, coordinators } = this.#parts
    const untilMs = clock.monotonicMs() + waitMs
    const request = { clusterId: this.#clusterId, txid, settle: false }
    const cancelled = new Promise<undefined>((resolve) => signal.addEventListener('abort', () => resolve(undefined)))
    let last: Reply = refusal('SHUTTING_DOWN')
    while (!signal.aborted) {
      const asked = coordinators.inquire(request, Math.max(ASK_MS_MIN, untilMs - clock.monotonicMs()))
      const reply = await Promise.race([asked, cancelled])
      if (reply === undefined) break
      last = reply
      const isOpen = reply.kind === 'outcome' && ['preparing', 'unknown'].includes(reply.outcome.kind)
      if (!isOpen || clock.monotonicMs() >= untilMs) return inquiryResponse(txid, reply)
      await Promise.race([sleep(clock, Math.min(POLL_MS, untilMs - clock.monotonicMs())), cancelled])
    }
    return inquiryResponse(txid, last)
  }

  /** A transaction with an outcome is no longer reported as running. */
  #recordReply(txid: Txid, reply: Reply): Reply {
    if (reply.kind === 'outcome') this.#parts.open.end(txid)
    else if (reply.code === 'TXN_FOREIGN') this.#parts.txids.refused(txid)
    return reply
  }

  /** @throws InvalidRequestError */
  #branchesIn(body: unknown): readonly BranchRecord[] {
    return read(branchesRequest, body).branches.map(({ branch, participant }) => {
      this.#checkName(participant)
      const isDatabase = this.#parts.config.resources.some(({ name }) => name === participant)
      const name = isDatabase ? databaseParticipantName(participant) : participant
      return { branch: branch as BranchId, kind: 'service', participant: name, vote: undefined, evidence: undefined }
    })
  }

  /** @throws InvalidRequestError unless a database or service has this name */
  #checkName(name: string): void {
    const { resources, participants } = this.#parts.config
    const known = [...resources, ...participants].map((each) => each.name)
    if (known.includes(name)) return
    throw new InvalidRequestError(
      `${JSON.stringify(name)} is not in this coordinator's configuration, which has ${known.join(', ') || 'no resources or participants'}; correct the name, or add it to resources or participants on every coordinator`,
    )
  }
}

/** The SQL with which a caller begins and prepares its branch. The ids have only characters that are safe in quotes. */
export function statementsFor(
  database: ServerConfig['resources'][number],
  cluster: ClusterId,
  txid: Txid,
  branch: BranchId,
): { readonly begin: readonly string[]; readonly prepare: readonly string[] } {
  const gid = makeGid(cluster, txid, branch)
  const table = configuredWitnessTable(database)
  const witness = (row: string): readonly string[] => (table === undefined ? [] : [`INSERT INTO ${table} ${row}`])
  if (database.kind === 'postgres')
    return { begin: ['BEGIN'], prepare: [...witness(`(gid) VALUES ('${gid}')`), `PREPARE TRANSACTION '${gid}'`] }
  const xid = `'cdt_${cluster}_${txid}','${branch}',1`
  const row = witness(`(gid, made_ms) VALUES ('${gid}', ${txidTimeMs(txid)})`)
  return { begin: [`XA START ${xid}`], prepare: [...row, `XA END ${xid}`, `XA PREPARE ${xid}`] }
}
