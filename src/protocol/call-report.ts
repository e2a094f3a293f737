import { BRANCHES_MAX, type BranchId, type Gid, isParticipantName, parseGid, type Txid } from '../base/index.ts'

/** The response header in which a called service reports its branches. */
export const REPORT_HEADER = 'concordat-joined'

/** The response header that lists escaped branches. It is separate, because earlier releases refuse a report with more fields. */
export const ESCAPES_HEADER = 'concordat-escaped'

/** From this HTTP status on, the call has failed and its work is rolled back. */
export const FAILED_STATUS = 400

/** A branch that a call added to the transaction. */
export interface ReportedBranch {
  readonly branch: BranchId
  readonly kind: 'service' | 'kv'
  /** The participant that gets PREPARE. */
  readonly participant: string
}

/** A called service's report to its caller. */
export interface CallReport {
  readonly txid: Txid
  /** The number of the call's ticket. */
  readonly call: number
  /** `failed`: the service's own work is rolled back. */
  readonly state: 'joined' | 'failed'
  /**
   * If joined: all branches that the commit must cover. If failed: branches of other services that the abort must
   * reach.
   */
  readonly branches: readonly ReportedBranch[]
}

/** Limit of a report's length; enough for 64 branches with the longest names. */
const CHARACTERS_MAX = 6_000

/** `j1;txid;call;state;branches`, each branch `number:s|k:participant`, with commas between. */
const REPORT = /^j1;([0-9a-f-]{36});(\d{1,7});(joined|failed);(.*)$/
const BRANCH = /^(\d{1,2}):([sk]):(.+)$/

export function formatCallReport({ txid, call, state, branches }: CallReport): string {
  const list = branches.map(({ branch, kind, participant }) => `${branch}:${kind[0]}:${participant}`)
  return `j1;${txid};${call};${state};${list.join(',')}`
}

/** Parses a report. Undefined if it is malformed: then the caller does not know what the call did. */
export function parseCallReport(text: string): CallReport | undefined {
  const match = text.length > CHARACTERS_MAX ? null : REPORT.exec(text)
  if (match === null) return undefined
  const [, txid, call, state, list] = match as unknown as [string, string, string, CallReport['state'], string]
  const branches: ReportedBranch[] = []
  for (const part of list === '' ? [] : list.split(',')) {
    const [, number = '', kind, participant = ''] = BRANCH.exec(part) ?? []
    if (number === '' || Number(number) >= BRANCHES_MAX || !isParticipantName(participant)) return undefined
    branches.push({ branch: Number(number) as BranchId, kind: kind === 's' ? 'service' : 'kv', participant })
  }
  return { txid: txid as Txid, call: Number(call), state, branches }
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
