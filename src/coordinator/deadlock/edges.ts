import type { BranchId, Txid, WaitEdge } from '../../base/index.ts'
import type { LockWait } from '../../databases/sql/index.ts'
import type { TransactionWait, WaitingTransaction } from '../../protocol/index.ts'

/** All waits at one time. */
export interface WaitSnapshot {
  /** The waits in each database that was asked. */
  readonly databases: ReadonlyMap<string, readonly LockWait[]>
  /** The waits that each key-value store has reported since the previous snapshot. */
  readonly stores: ReadonlyMap<string, readonly TransactionWait[]>
}

/** The wait of a reported statement. */
export interface StatementEdge extends WaitEdge {
  readonly branch: BranchId
  /** The waiting transaction's statement. */
  readonly statement: number
  /** Whether it waits only through sessions of no reported transaction. */
  readonly isIndirect?: boolean
  /** Equal in two snapshots only if the same statement still waits for the same transaction. */
  readonly key: string
}

/** A wait as participants report it: databases by sessions, stores by txids. */
interface Wait {
  readonly node: string
  readonly wait: string
  readonly blockers: readonly string[]
}

/**
 * Which transaction waits for which. Combines the sessions that applications reported with the waits between sessions
 * that databases reported. A session of no reported transaction may be in between: then one transaction waits for the
 * other through it.
 */
export function edgesOf(
  transactions: Iterable<WaitingTransaction>,
  { databases, stores }: WaitSnapshot,
): ReadonlyMap<string, StatementEdge> {
  const byParticipant = new Map<string, readonly Wait[]>()
  for (const [name, waits] of stores) {
    byParticipant.set(
      name,
      waits.map(({ txid, wait, blockers }) => ({ node: txid, wait: String(wait), blockers })),
    )
  }
  for (const [name, waits] of databases) {
    byParticipant.set(
      name,
      waits.map(({ session, wait, blockers }) => ({ node: session, wait, blockers })),
    )
  }
  const all = [...transactions]
  const edges = new Map<string, StatementEdge>()
  for (const [participant, waits] of byParticipant) {
    for (const edge of edgesAt(participant, all, waits, stores.has(participant))) edges.set(edge.key, edge)
  }
  return edges
}

function* edgesAt(
  participant: string,
  transactions: readonly WaitingTransaction[],
  waits: readonly Wait[],
  isStore: boolean,
): Generator<StatementEdge> {
  const here = transactions.flatMap(({ txid, branches }) =>
    branches
      .filter((each) => each.participant === participant && (isStore || each.session !== ''))
      .map(({ branch, session, statement }) => ({ txid, branch, statement, node: isStore ? txid : session })),
  )
  // A key-value store reports txids itself, even of transactions whose branch in it belongs to another process.
  const owned = isStore ? transactions.map(({ txid }) => ({ node: txid, txid })) : here
  const owners = new Map(owned.map(({ node, txid }) => [node, txid]))
  const waitOf = new Map(waits.map((wait) => [wait.node, wait]))
  for (const { txid: waiter, branch, statement, node } of here) {
    const wait = waitOf.get(node)
    if (statement === 0 || wait === undefined) continue
    const direct = new Set(wait.blockers.map((each) => owners.get(each)))
    for (const blocker of reachable(wait, waitOf, owners)) {
      if (blocker === waiter) continue
      const key = [participant, node, branch, statement, wait.wait, waiter, blocker].join(' ')
      yield { waiter, blocker, participant, branch, statement, key, isIndirect: !direct.has(blocker) }
    }
  }
}

/** The transactions that a wait is for, directly or through sessions without a reported transaction. */
function reachable(
  { blockers }: Wait,
  waitOf: ReadonlyMap<string, Wait>,
  owners: ReadonlyMap<string, Txid>,
): ReadonlySet<Txid> {
  const found = new Set<Txid>()
  const seen = new Set(blockers)
  // A loop over a set also visits the elements that are added meanwhile, in their order.
  for (const node of seen) {
    const owner = owners.get(node)
    if (owner !== undefined) found.add(owner)
    else for (const next of waitOf.get(node)?.blockers ?? []) seen.add(next)
  }
  return found
}
