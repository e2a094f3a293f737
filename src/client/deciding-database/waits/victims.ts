import { type Cycle, cyclesOf, type Txid, type WaitEdge, youngestOf } from '../../../base/index.ts'
import { digestOf } from './notice.ts'
import type { ServerState } from './observations.ts'

export interface NamedState extends ServerState {
  /** The database through which the server was read. */
  readonly name: string
  readonly digest: number
}

export interface Victims {
  readonly cycles: readonly Cycle[]
  /** These wait for a session of a pool, and the holders of all its sessions wait for them. */
  readonly starved: readonly Txid[]
}

/**
 * The transactions that must abort. Every process that has seen the same waits finds the same ones, and aborts only its own.
 *
 * @param servers their states at one time
 */
export function victimsOf(servers: readonly NamedState[]): Victims {
  const edges = servers.flatMap((server) => edgesIn(server, servers))
  edges.sort((a, b) => (a.waiter + a.blocker < b.waiter + b.blocker ? -1 : 1))
  const cycles = cyclesOf(edges)
  const holders = new Map(
    servers.flatMap(({ announcements }) =>
      announcements.filter((each) => each.holders.length > 0).map((each) => [each.txid, each.holders] as const),
    ),
  )
  if (holders.size === 0) return { cycles, starved: [] }
  const unresolved = edges.filter(({ waiter }) => !cycles.some(({ victim }) => victim === waiter))
  return { cycles, starved: starvedAmong(unresolved, holders) }
}

/**
 * An edge leads through all waiting sessions to an idle one. A transaction that only queues in between is no part of the deadlock, and its
 * abort would not end it. Waits that lead to no idle session are a cycle within the server, which ends that itself. If it
 * may miss one, an edge also ends at a session in such a cycle.
 */
function edgesIn(server: NamedState, all: readonly NamedState[]): readonly WaitEdge[] {
  const { announcements, blockersOf } = server
  const owners = new Map(announcements.flatMap(({ txid, idle }) => idle.map((session) => [session, txid] as const)))
  for (const { txid, waiting } of server.mayMissCycle ? announcements : [])
    for (const session of waiting) if (isInCycle(session, server)) owners.set(session, txid)
  return announcements.flatMap(({ txid: waiter, waiting, waitsIn }) => {
    const sessions = reachable(waiting.flatMap(blockersOf), (session) =>
      owners.has(session) ? [] : blockersOf(session),
    )
    const blockers = [...sessions].flatMap((session) => owners.get(session) ?? []).filter((txid) => txid !== waiter)
    // Each database of a server shows the waits in all of them.
    const { name } = [server, ...all].find(({ digest }) => waitsIn.includes(digest)) ?? server
    return blockers.map((blocker) => ({ waiter, blocker, participant: name }))
  })
}

/**
 * A transaction that waits for a lock is stuck if one of its blockers is. One that waits for a session is stuck only if all holders are.
 * Among the latter, the victim is the youngest of a group that waits for nothing but itself.
 */
function starvedAmong(edges: readonly WaitEdge[], holders: ReadonlyMap<Txid, readonly number[]>): readonly Txid[] {
  const stuck = new Set([...edges.map(({ waiter }) => waiter), ...holders.keys()])
  const byDigest = new Map([...stuck].map((txid) => [digestOf(txid), txid]))
  const isStuck = (txid: Txid | undefined): txid is Txid => txid !== undefined && stuck.has(txid)
  const causesOf = (txid: Txid): readonly Txid[] => {
    const holding = holders.get(txid)?.map((digest) => byDigest.get(digest))
    if (holding !== undefined) return holding.every(isStuck) ? holding : []
    return edges.filter(({ waiter, blocker }) => waiter === txid && isStuck(blocker)).map(({ blocker }) => blocker)
  }
  for (let before = -1; before !== stuck.size;) {
    before = stuck.size
    for (const txid of stuck) if (causesOf(txid).length === 0) stuck.delete(txid)
  }
  const causes = new Map([...holders.keys()].filter(isStuck).map((txid) => [txid, reachable([txid], causesOf)]))
  return [...causes].flatMap(([txid, reached]) => {
    const group = [...reached].filter((other) => causes.has(other))
    return group.every((other) => causes.get(other)!.has(txid)) && youngestOf(group) === txid ? [txid] : []
  })
}

export function isInCycle(session: number, { blockersOf }: ServerState): boolean {
  return reachable(blockersOf(session), blockersOf).has(session)
}

/** Includes `first`. */
export function reachable<Node>(first: Iterable<Node>, next: (node: Node) => Iterable<Node>): ReadonlySet<Node> {
  const found = new Set(first)
  // A loop over a set also visits the elements that are added meanwhile.
  for (const node of found) for (const other of next(node)) found.add(other)
  return found
}
