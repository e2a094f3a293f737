import {
  BRANCHES_MAX,
  type BranchId,
  type Gid,
  isExecution,
  parseGid,
  printable,
  type Txid,
  truncate,
} from '../base/index.ts'

/** The response header in which a called service reports its branches. */
export const REPORT_HEADER = 'concordat-joined'

/** The response header that lists escaped branches. */
export const ESCAPES_HEADER = 'concordat-escaped'

/** From this HTTP status on, the call has failed and its work is rolled back. */
export const FAILED_STATUS = 400

/**
 * The order of phase two. The next owner of a lock, and the reader of a message, must find the rows of the other databases.
 *
 * - `rowsAndLocks`: the branch wrote, and asked for locks.
 * - `locks`: it did nothing but ask for locks, or it holds as a reader.
 */
export type CommitStage = 'rows' | 'rowsAndLocks' | 'messages' | 'locks'

/** A branch that a call added to the transaction. */
export interface ReportedBranch {
  readonly branch: BranchId
  /** A stage if the call has prepared it, under the number of its execution. The others wait for PREPARE. */
  readonly kind: CommitStage | 'service' | 'kv'
  /** Who ends it. For a prepared branch that is its service, or with a fleet its database. */
  readonly participant: string
  /** For a fleet: what PREPARE returned. */
  readonly evidence?: string | undefined
}

/**
 * How a call has ended. Unless it has `joined`, its work never commits.
 *
 * - `failed`: its handler failed, so the response says why.
 * - `transient`, `permanent`: the service refused or stopped it, whatever the handler responded.
 * - `transientVote`, `permanentVote`: its database failed to prepare.
 */
export type CallState = (typeof STATES)[number]
const STATES = ['joined', 'failed', 'transient', 'permanent', 'transientVote', 'permanentVote'] as const

/** A called service's report to its caller. With the state `joined`, it is its vote to commit. */
export interface CallReport {
  readonly txid: Txid
  /** The number of the call's ticket. */
  readonly call: number
  readonly state: CallState
  /** The name of the service, or else of its first database. */
  readonly service: string
  /** If joined: all branches that the commit must cover. Otherwise those that the abort must reach. */
  readonly branches: readonly ReportedBranch[]
  /** Whether a call below it may have left branches that no report names. */
  readonly hasStrays?: boolean
  /** The cause of a failure, if it is not the handler's own. */
  readonly why?: string | undefined
}

/** Limit of a report's length; enough for 64 branches with the longest names. */
const CHARACTERS_MAX = 16_000
const WHY_CHARACTERS_MAX = 500

/** `j2;txid;call;state;service;branches;hasStrays;why`, each branch `number:kind:participant:evidence`, with commas between. */
const REPORT = /^j2;([0-9a-f-]{36});(\d{1,7});(\w+);([\w.-]{1,64});([^;]*);([01]);([\w-]*)$/
const BRANCH = /^(\d{1,10}):(\w+):([\w.-]{1,64}):([\w-]*)$/
const STAGES: readonly string[] = ['rows', 'rowsAndLocks', 'messages', 'locks'] satisfies CommitStage[]

export function formatCallReport({ txid, call, state, service, branches, hasStrays, why = '' }: CallReport): string {
  const list = branches.map((each) => [each.branch, each.kind, each.participant, encode(each.evidence)].join(':'))
  const cause = encode(truncate(why, WHY_CHARACTERS_MAX))
  return ['j2', txid, call, state, service, list, hasStrays ? 1 : 0, cause].join(';')
}

/** Parses a report. Undefined if it is malformed: then the caller does not know what the call did. */
export function parseCallReport(text: string): CallReport | undefined {
  const [, txid, call, given, service = '', list, strays, cause] =
    (text.length <= CHARACTERS_MAX && REPORT.exec(text)) || []
  const state = STATES.find((each) => each === given)
  const branches = list ? list.split(',').map(parseBranch) : []
  if (state === undefined || !branches.every((branch) => branch !== undefined)) return undefined
  const why = cause ? printable(decode(cause)) : undefined
  return { txid: txid as Txid, call: Number(call), state, service, branches, hasStrays: strays === '1', why }
}

function parseBranch(text: string): ReportedBranch | undefined {
  const [, number, kind = '', participant = '', evidence] = BRANCH.exec(text) ?? []
  const branch = Number(number) as BranchId
  const isValid = isExecution(branch) ? STAGES.includes(kind) : kind === 'service' || kind === 'kv'
  if (!isValid) return undefined
  return { branch, kind: kind as ReportedBranch['kind'], participant, ...(evidence && { evidence: decode(evidence) }) }
}

function encode(text = ''): string {
  return Buffer.from(text).toString('base64url')
}

function decode(text: string): string {
  return Buffer.from(text, 'base64url').toString()
}

/** A branch whose work may be committed whatever the decision. */
export interface ReportedEscape {
  readonly gid: Gid
  readonly resource: string
  /** The branch can still commit as a whole, but a rollback would leave a part of its work. */
  readonly isOnAbort: boolean
}

/** Precedes the gid of an escape with `isOnAbort`. */
const ON_ABORT = 'onAbort.'

/** Its value is the txid. It says that a call further down has succeeded without a report, so the transaction must not run again. */
const UNREPORTED = 'unreported'

/** `gid=resource` for each escape, as in a URL's query. @param unreportedIn see `UNREPORTED` */
export function formatEscapes(escapes: readonly ReportedEscape[], unreportedIn?: Txid): string {
  const query = new URLSearchParams(unreportedIn === undefined ? {} : { [UNREPORTED]: unreportedIn })
  for (const { gid, resource, isOnAbort } of escapes) query.append(isOnAbort ? ON_ABORT + gid : gid, resource)
  return String(query)
}

/** Returns the escapes that belong to `txid`. */
export function parseEscapes(text: string, txid: Txid): readonly ReportedEscape[] {
  const all = [...new URLSearchParams(text)].map(([key, resource]) => {
    const isOnAbort = key.startsWith(ON_ABORT)
    return { gid: (isOnAbort ? key.slice(ON_ABORT.length) : key) as Gid, resource, isOnAbort }
  })
  return all.filter(({ gid }) => parseGid(gid)?.txid === txid).slice(0, BRANCHES_MAX)
}

export function namesUnreportedCall(text: string, txid: Txid): boolean {
  return new URLSearchParams(text).get(UNREPORTED) === txid
}
