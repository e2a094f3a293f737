import * as z from 'zod'
import { parseBranchNumber, parseNodeId, parseTxid } from '../../../base/index.ts'
import { address, checkedBy } from '../../config/index.ts'

const txid = checkedBy(z.string(), parseTxid)
const branch = checkedBy(z.number(), parseBranchNumber)
const node = checkedBy(z.number(), parseNodeId)
/** The cluster in a gid, so that a transaction of another cluster can be refused. */
const cluster = z.string().optional()
const limit = z.int().min(1).max(1_000).default(50)
/** How long to wait for each answer of a database or the log. */
const waitMs = z.int().min(1).max(60_000).default(2_000)
/** If true, any coordinator answers from its local state, not only the leader. */
const own = z.boolean().default(false)
/** Control characters are rejected, because the string is printed on other operators' terminals. */
const printableString = (max: number) =>
  z
    .string()
    .trim()
    .min(1, 'expected some text')
    .max(max)
    .regex(/^\P{Cc}*$/u, 'control characters are not allowed')
const reason = printableString(500)
/** Skips the safeguards; the reason is stored in the replicated log. */
const force = z.strictObject({ reason }).optional()
const who = { by: printableString(200), reason }
const state = z.string().pipe(z.enum(['open', 'preparing', 'committed', 'aborted', 'heuristic']))
const backup = z.strictObject({ id: z.string() })
const nothing = z.unknown()

/** The parameters of every admin method. access/authorization.ts lists the roles that may call it. */
export const REQUEST_SCHEMAS = {
  /** Invalid parameters are ignored. */
  status: z.object({ historyAfterMs: z.number().optional() }).catch({}),
  /** With `reason`, only the transactions with exactly this reason and participant. */
  recent: z.object({
    kind: z.enum(['recent', 'slow', 'aborted']),
    reason: z.string().optional(),
    participant: z.string().optional(),
    limit,
  }),
  /** Sent by an application that can't connect to the leader that this coordinator named. */
  'leader.missed': z.object({ node }),
  /** Sent by an application before it prepares a branch in a tenant. */
  'tenants.servers': nothing,
  /** See `CoordinatorClient.configuredDatabases`. */
  databases: nothing,
  /** For `Concordat.oldestInDoubtMs` and `Concordat.resolve()`. */
  'recovery.oldest': nothing,
  'recovery.resolve': nothing,
  outcome: z.object({ txid: z.string(), cluster, settle: z.boolean().default(false) }),
  list: z.object({ state: state.default('open'), limit }),
  'in-doubt': z.strictObject({ own, limit, waitMs }),
  'members.list': z.strictObject({ own }),
  'members.add': z.strictObject({ node, address, force }),
  'members.promote': z.strictObject({ node, replaces: node.optional(), force }),
  'members.demote': z.strictObject({ node, force }),
  'members.remove': z.strictObject({ node, force }),
  transfer: z.strictObject({ node: node.optional() }),
  guard: nothing,
  'guard.lift': z.strictObject({ reason }),
  'backup.begin': nothing,
  'backup.next': backup,
  'backup.end': backup,
  settle: z.strictObject({ txid, cluster, waitMs }),
  'settle.force': z.strictObject({
    txid,
    branch,
    action: z.enum(['commit', 'abort']),
    /** Allows an override against the decision, or without one. */
    mean: z.enum(['asDecided', 'againstDecision', 'withoutDecision']).default('asDecided'),
    ...who,
    waitMs,
  }),
  'settle.acknowledge': z.strictObject({ txid, ...who, waitMs }),
  'settle.list': z.strictObject({ limit }),
  approvals: nothing,
  approve: z.strictObject({ code: z.string() }),
}

export type AdminMethod = keyof typeof REQUEST_SCHEMAS

/** A request's validated parameters, with defaults applied. */
export type AdminParameters<M extends AdminMethod> = z.output<(typeof REQUEST_SCHEMAS)[M]>
