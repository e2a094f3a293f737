import { type BranchId, type Txid, WaitForGraph } from '../../base/index.ts'
import type { LockWait } from '../../databases/sql/index.ts'
import type { BlockingSession, TransactionWait, WaitingTransaction } from '../../protocol/index.ts'

/** All waits at one time. */
export interface WaitSnapshot {
  /** The waits in each database that was asked. */
  readonly databases: ReadonlyMap<string, readonly LockWait[]>
  /** The waits that each key-value store has reported since the previous snapshot. */
  readonly stores: ReadonlyMap<string, readonly TransactionWait[]>
}

/** One transaction waits for another in one participant. */
export interface WaitEdge {
  readonly waiter: Txid
  readonly blocker: Txid
  readonly participant: string
  readonly branch: BranchId
  /** The waiting transaction's statement. */
  readonly statement: number
  /** Whether it waits only through sessions of no reported transaction. */
  readonly isIndirect?: boolean
  /** Equal in two snapshots only if the same statement still waits for the same transaction. */
  readonly key: string
}

/** Transactions that each wait for the next one, and the last one for the first. */
export interface Cycle {
  readonly victim: Txid
  /** The edge from each transaction to the next. */
  readonly edges: readonly WaitEdge[]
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
): ReadonlyMap<string, WaitEdge> {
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
  const edges = new Map<string, WaitEdge>()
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
): Generator<WaitEdge> {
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

/** Sessions that other sessions wait for, and whose transactions were not reported. */
export function unownedBlockers(
  transactions: Iterable<WaitingTransaction>,
  databases: WaitSnapshot['databases'],
): readonly BlockingSession[] {
  const known = [...transactions].flatMap(({ branches }) => branches)
  return [...databases].flatMap(([participant, waits]) => {
    const blockers = new Set(waits.flatMap((wait) => wait.blockers))
    for (const branch of known) if (branch.participant === participant) blockers.delete(branch.session)
    return [...blockers].map((session) => ({ participant, session }))
  })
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

/**
 * The cycles among these edges. Each has a different victim: once a transaction is one cycle's victim, it belongs to no
 * later cycle.
 */
export function cyclesOf(edges: Iterable<WaitEdge>): readonly Cycle[] {
  const graph = new WaitForGraph()
  const between = new Map<string, WaitEdge>()
  for (const edge of pruneAcyclic([...edges])) {
    graph.add(edge.key, edge.waiter, [edge.blocker])
    between.set(`${edge.waiter} ${edge.blocker}`, edge)
  }
  const cycles: Cycle[] = []
  const lengthOf = (waiter: Txid): number => graph.deadlockOf(waiter)?.cycle.length ?? 0
  const waiters = [...new Set([...between.values()].map((edge) => edge.waiter))]
  const lengths = new Map(waiters.map((waiter) => [waiter, lengthOf(waiter)]))
  // Shortest first: a transaction that only queues for a lock of a deadlock is on a longer cycle, which ends with the
  // shorter one.
  for (const waiter of waiters.sort((a, b) => lengths.get(a)! - lengths.get(b)!)) {
    for (let found = graph.deadlockOf(waiter); found !== undefined; found = graph.deadlockOf(waiter)) {
      const { cycle, victim } = found
      cycles.push({
        victim,
        edges: cycle.map((txid, index) => between.get(`${txid} ${cycle[(index + 1) % cycle.length]}`)!),
      })
      graph.remove(victim)
    }
  }
  return cycles
}

/**
 * Removes edges to transactions that do not wait, repeatedly, until only edges remain that lead into a cycle. This
 * takes linear time, and usually removes everything: even among a thousand waiting transactions there is hardly ever a
 * cycle.
 */
function pruneAcyclic(edges: readonly WaitEdge[]): readonly WaitEdge[] {
  const waitsLeft = new Map<Txid, number>()
  const towards = new Map<Txid, WaitEdge[]>()
  for (const edge of edges) {
    waitsLeft.set(edge.waiter, (waitsLeft.get(edge.waiter) ?? 0) + 1)
    const others = towards.get(edge.blocker)
    if (others === undefined) towards.set(edge.blocker, [edge])
    else others.push(edge)
  }
  const free = [...towards.keys()].filter((txid) => !waitsLeft.has(txid))
  for (const txid of free) {
    for (const { waiter } of towards.get(txid) ?? []) {
      const left = waitsLeft.get(waiter)! - 1
      waitsLeft.set(waiter, left)
      if (left === 0) free.push(waiter)
    }
  }
  const gone = new Set(free)
  return edges.filter(({ waiter, blocker }) => !gone.has(waiter) && !gone.has(blocker))
}

/** `A waits for B in flights, B waits for A in hotels`. */
export function describeCycle({ edges }: Cycle): string {
  return edges
    .map(({ waiter, blocker, participant }) => `${waiter} waits for ${blocker} in "${participant}"`)
    .join(', ')
}
