import {
  type InDoubtAnswer,
  type InDoubtBranch,
  leaderOf,
  type NodeStatus,
  problemsOf,
} from '../../../../coordinator/admin-api/index.ts'
import type { FleetObservation } from '../sources/fleet-observer.ts'
import { wholeSeconds } from './finding.ts'

/** Younger branches are normal: every transaction is prepared for some milliseconds. */
export const YOUNG_MS = 1_000

export interface ResourceRow {
  readonly name: string
  readonly kind: string
  /** The error itself is in a finding. */
  readonly state: 'ok' | 'unreadable' | 'recoveryFails'
  /** Undefined if it can't be read. */
  readonly prepared: number | undefined
  /** The branches that are no longer young, also those that only the coordinators' log knows. */
  readonly old: number
  readonly oldestSinceMs: number | undefined
  readonly waiting: number
  readonly slots: { readonly max: number; readonly used: number } | undefined
  /** Connected instances, for a service or store. */
  readonly instances: number | undefined
}

export interface NodeRow {
  readonly node: number
  readonly address: string
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner' | 'removed' | 'down'
  readonly term: number | undefined
  /** The last entry of its log, and how far that is behind the leader's. */
  readonly lastIndex: number | undefined
  readonly lag: number | undefined
  /** The overview has the details. */
  readonly problem: 'diskFull' | 'other' | undefined
  readonly version: string | undefined
  readonly logBytes: number | undefined
  readonly memoryBytes: number | undefined
  readonly lastSeenMs: number | undefined
  readonly upSinceMs: number | undefined
  readonly error: string | undefined
}

/** Undefined instead of 0 if a database that can't be read may hold some. */
export function countInDoubt({
  branches,
  resources,
}: Pick<InDoubtAnswer, 'branches' | 'resources'>): number | undefined {
  const { length } = branches.filter(({ ageMs }) => ageMs >= YOUNG_MS)
  return length === 0 && resources.some(({ error }) => error !== undefined) ? undefined : length
}

/** The number of sessions and transactions that wait for these branches' locks. */
export function waitingFor(branches: readonly InDoubtBranch[]): number {
  return branches.reduce((sum, { sessionCount, holds }) => sum + sessionCount + (holds?.waiting ?? 0), 0)
}

export function resourceRows(
  { resources, branches }: Pick<InDoubtAnswer, 'resources' | 'branches'>,
  atMs: number,
  participants: NodeStatus['participants'] = [],
): readonly ResourceRow[] {
  return resources.map(({ name, kind, inDoubt, slots, error, resolverError }) => {
    const own = branches.filter(({ resource }) => resource === name)
    const ages = own.map(({ ageMs }) => ageMs).filter((ageMs) => ageMs >= YOUNG_MS)
    return {
      name,
      kind,
      state: error !== undefined ? 'unreadable' : resolverError !== undefined ? 'recoveryFails' : 'ok',
      prepared: error === undefined ? inDoubt : undefined,
      old: ages.length,
      oldestSinceMs: ages.length === 0 ? undefined : wholeSeconds(atMs - Math.max(...ages)),
      waiting: waitingFor(own),
      slots,
      instances: participants.find((each) => each.name === name)?.instances,
    }
  })
}

export function isEtcdFull(coordinators: FleetObservation['coordinators']): boolean {
  return coordinators.some(({ status }) => status?.log.kind === 'etcd' && status.log.spaceLow)
}

const IS_IT_RUNNING = 'Check that the process is running.'

/** The usual error of a coordinator that is down names its address three times. */
export function briefly(error: string): string {
  const address = /ECONNREFUSED ([^\s;)]+)/.exec(error)?.[1]
  return address === undefined ? error : `${address} refuses connections. ${IS_IT_RUNNING}`
}

export function nodeRows({ coordinators, atMs }: FleetObservation): readonly NodeRow[] {
  const leader = leaderOf(coordinators)
  const longest = Math.max(...coordinators.map(({ status }) => status?.lastIndex ?? 0))
  return coordinators.map(({ node, address, status, error, lastSeen }) => {
    const member = leader?.members.find((each) => each.node === node)
    // The coordinators answer at different moments, so only the leader's figures fit together.
    const known = member?.lag === undefined ? undefined : leader!.lastIndex - member.lag
    // A new leader knows nothing about the log of a member that has not answered it.
    const lastIndex = known || (status ?? lastSeen)?.lastIndex
    const isDiskFull = status?.log.spaceLow === true && status.log.kind !== 'etcd'
    return {
      node,
      address,
      role: status === undefined ? 'down' : status === leader ? 'leader' : roleOf(status),
      term: status?.term,
      lastIndex,
      lag: lastIndex === undefined ? undefined : Math.max(0, (leader?.lastIndex ?? longest) - lastIndex),
      problem: isDiskFull ? 'diskFull' : member !== undefined && problemsOf(member).length > 0 ? 'other' : undefined,
      version: status?.version,
      logBytes: status?.log.bytesOnDisk,
      memoryBytes: status && Math.round(status.residentBytes / 1e6) * 1e6,
      lastSeenMs: lastSeen?.atMs,
      upSinceMs: status && wholeSeconds(atMs - status.uptimeMs),
      // The table has the address already, and nodes with the same error share one line.
      error: error?.includes('ECONNREFUSED') ? `connection refused. ${IS_IT_RUNNING}` : error,
    }
  })
}

/** A node that has won an election counts as a candidate until it makes decisions. */
function roleOf({ role, removed, node, members, log }: NodeStatus): NodeRow['role'] {
  if (removed) return 'removed'
  // With a log in etcd no coordinator votes, so all are listed as learners.
  if (log.kind !== 'etcd' && members.find((each) => each.node === node)?.role === 'learner') return 'learner'
  return role === 'follower' ? 'follower' : 'candidate'
}
