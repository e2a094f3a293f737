// The data of each page. The server sends it as JSON, so it must contain nothing that its caller may not see.
import type {
  CauseCount,
  DecisionRates,
  RecentKind,
  TransactionCause,
} from '../../../../coordinator/admin-api/index.ts'
import type { Unread } from '../sources/application-databases.ts'
import type { Election } from '../sources/fleet-history.ts'
import type { Aged } from './aged.ts'
import type { BranchCard } from './branch-card.ts'
import type { Charts } from './charts.ts'
import type { Finding } from './finding.ts'
import type { MessagesView } from './messages.ts'
import type { NodeRow, ResourceRow } from './rows.ts'
import type { SagaView } from './saga.ts'
import type { SagasView } from './sagas.ts'
import type { Sequence } from './sequence.ts'

/** What every page shows at its top and bottom. */
export interface Frame {
  /** The name of the fleet, or of the databases. */
  readonly subject: string
  /** The version of the server, so that an open page notices an upgrade. */
  readonly release: string
  readonly hasFleet: boolean
  /** The coordinator that serves this console; undefined for `concordat console`. */
  readonly node: number | undefined
  /** The caller's name, if a certificate, token or sign-in link proves one. */
  readonly caller: string | undefined
  /** The caller is an operator: it sees payloads, and may change something. */
  readonly mayOperate: boolean
  /** The caller has a session. A browser can't be made to forget a certificate or a password. */
  readonly maySignOut: boolean
}

export interface Approval {
  readonly code: string
  readonly by: string
  readonly txid: string | undefined
  /** What the override does; the approver types it as confirmation. */
  readonly words: string
  readonly reason: string
}

/** The part of the overview that a fleet or a deciding database provides. */
export interface TransactionSummary extends Aged {
  readonly findings: readonly Finding[]
  /** Overrides that are waiting for approval. */
  readonly approvals: readonly Approval[]
  readonly places: readonly ResourceRow[]
  /** Over the last minute. */
  readonly rates: DecisionRates | undefined
  /** Branches that have been in doubt for more than a second; undefined if that is not known. */
  readonly inDoubt: number | undefined
  readonly fleet: { readonly leader: number | undefined; readonly up: number; readonly size: number } | undefined
  readonly charts: Charts | undefined
  /** What this source can't tell. */
  readonly limits: string | undefined
}

export interface OverviewView extends TransactionSummary {
  readonly kind: 'overview'
  /** Undefined without a journal or an outbox, or if one of them could not be read. */
  readonly sagas: { readonly open: number; readonly stuck: number } | undefined
  readonly messages: { readonly pending: number; readonly outboxes: number } | undefined
}

export interface InDoubtView extends Aged {
  readonly kind: 'in-doubt'
  /** Why nothing is known. Then the empty lists prove nothing. */
  readonly error: string | undefined
  /** Why the lists may be incomplete or out of date, or why nothing can be decided. */
  readonly caveat: string | undefined
  readonly old: readonly BranchCard[]
  readonly young: readonly BranchCard[]
  /** Older ones than those listed do not exist; there may be more young ones. */
  readonly more: number
  readonly unseen: readonly Unread[]
  /** Transactions with heuristic outcomes or overrides that an operator must acknowledge. */
  readonly attention: readonly { readonly txid: string; readonly lines: readonly string[] }[]
}

export interface TransactionRow {
  readonly txid: string
  readonly outcome: 'committed' | 'aborted'
  readonly atMs: number
  readonly participants: readonly string[]
  /** From the commit request to the decision, and to the end of the last branch. */
  readonly decidedMs: number | undefined
  readonly totalMs: number | undefined
  readonly cause: TransactionCause | undefined
}

export interface TransactionsView extends Aged {
  readonly kind: 'transactions'
  readonly show: RecentKind
  readonly filter: TransactionCause | undefined
  /** Undefined if the source can't list this kind. */
  readonly rows: readonly TransactionRow[] | undefined
  readonly causes: readonly CauseCount[]
  /** What the list contains, and what it can't. */
  readonly limits: string
  readonly error: string | undefined
}

export interface TransactionView {
  readonly kind: 'transaction'
  readonly txid: string
  readonly begunMs: number
  readonly decision: BranchCard['decision']
  readonly cause: string | undefined
  readonly held: readonly BranchCard[]
  readonly branches: readonly { readonly branch: number; readonly where: string; readonly state: string }[]
  readonly unseen: readonly Unread[]
  readonly settlements: readonly Pick<OverridesView['entries'][number], 'atMs' | 'text' | 'by' | 'reason'>[]
  /** Its heuristic outcomes and overrides that an operator must acknowledge. */
  readonly attention: readonly string[]
  /** The heuristic outcomes that an operator has acknowledged, as a clause of the heading. */
  readonly acknowledged?: string | undefined
  /** What happened when, or a sentence that says why that is not known. */
  readonly sequence: Sequence | string | undefined
  /** Why nothing can be decided, or why the source did not answer. In that case `held` is what another coordinator sees. */
  readonly error: string | undefined
}

export interface FleetView {
  readonly kind: 'fleet'
  readonly nodes: readonly NodeRow[]
  readonly isOnEtcd: boolean
  readonly isEtcdFull: boolean
  readonly places: readonly ResourceRow[]
  /** The newest first; undefined if no coordinator records them. */
  readonly elections: readonly Election[] | undefined
  /** Why no coordinator is known. */
  readonly error: string | undefined
}

/** The history of operators' overrides. */
export interface OverridesView {
  readonly kind: 'overrides'
  /** Those without an acknowledgement first, then the newest. */
  readonly entries: readonly {
    readonly txid: string
    readonly atMs: number
    readonly text: string
    readonly by: string
    readonly reason: string
    readonly evidence: string
    readonly needsAttention: boolean
  }[]
  readonly error: string | undefined
}

export type View =
  | OverviewView
  | TransactionsView
  | TransactionView
  | InDoubtView
  | SagasView
  | SagaView
  | MessagesView
  | FleetView
  | OverridesView

export interface Page {
  readonly frame: Frame
  readonly view: View & Aged
}
