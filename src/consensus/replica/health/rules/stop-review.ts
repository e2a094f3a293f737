import type { NodeId } from '../../../../base/index.ts'

/** What a member reports so that planned shutdowns do not cost the fleet its majority. Sent as JSON. */
export interface StopFacts {
  /** `asks`: it has requested to stop and waits for the others. `leaves`: it is stopping now. */
  readonly wish: 'stays' | 'asks' | 'leaves'
  /** The timestamp of its stop request (`stampOf`). Distinguishes the requests of different runs. */
  readonly askedMs: number
  /** The stop requests that this member has received, each with its sender and timestamp. */
  readonly heard: readonly (readonly [member: NodeId, askedMs: number])[]
  /** Only from the leader: voters that are inactive or lack a part of the log. */
  readonly behind: readonly NodeId[]
}

export interface StopView {
  readonly self: NodeId
  /** The timestamp of this member's stop request, as it reports it. */
  readonly askedMs: number
  readonly voters: readonly NodeId[]
  /** Whether the voters for which `holds` is true are a majority. */
  readonly hasQuorum: (holds: (voter: NodeId) => boolean) => boolean
  readonly isConnected: (member: NodeId) => boolean
  /** The latest reports. */
  readonly reports: ReadonlyMap<NodeId, { readonly stop?: StopFacts | undefined }>
  /** The members have had time to answer: those that did not are presumed dead. */
  readonly isPatient: boolean
}

/**
 * The timestamp of a new stop request: later than every request that this member has received, whatever its clock says.
 */
export function stampOf(wallMs: number, heard: StopFacts['heard']): number {
  return Math.max(wallMs, ...heard.map(([, askedMs]) => askedMs + 1))
}

/**
 * Decides whether a member that has requested to stop may do so now.
 *
 * - `safe`: the others are a majority without it.
 * - `pointless`: waiting protects nothing. There is no majority with it either, or all members are being stopped.
 * - `wait`: a majority needs it until another member is back.
 *
 * Members that ask at the same time must not count on each other, in pairs or in a cycle. So they stop in the order of
 * their requests, and a member counts only reports that acknowledge its own request.
 */
export function reviewStop(view: StopView): 'safe' | 'pointless' | 'wait' {
  const { self, askedMs, voters, hasQuorum, isConnected, reports, isPatient } = view
  if (!voters.includes(self)) return 'safe'
  const others = voters.filter((voter) => voter !== self && isConnected(voter))
  const wishes = new Map<NodeId, StopFacts['wish']>()
  for (const other of others) {
    const stop = reports.get(other)?.stop
    if (stop?.heard.some(([node, ms]) => node === self && ms === askedMs)) wishes.set(other, stop.wish)
  }
  const behind = new Set([...reports.values()].flatMap(({ stop }) => stop?.behind ?? []))
  const staysLonger = (voter: NodeId): boolean => {
    const wish = wishes.get(voter)
    if (wish === undefined || wish === 'leaves' || behind.has(voter)) return false
    if (wish === 'stays') return true
    const theirs = reports.get(voter)?.stop?.askedMs ?? 0
    return theirs > askedMs || (theirs === askedMs && voter > self)
  }
  if (hasQuorum(staysLonger)) return 'safe'
  if (wishes.size < others.length && !isPatient) return 'wait'
  const runs = (voter: NodeId): boolean => voter === self || (wishes.get(voter) ?? 'leaves') !== 'leaves'
  return hasQuorum(runs) && [...wishes.values()].includes('stays') ? 'wait' : 'pointless'
}
