import { leaderOf } from '../../../../coordinator/admin-api/index.ts'
import type { FleetObservation, ObservedCoordinator } from '../fleet-observer.ts'

/** Younger branches are normal: every transaction is prepared for some milliseconds. */
export const YOUNG_MS = 1_000

export interface ResourceRow {
  readonly name: string
  readonly kind: string
  readonly inDoubt: number | undefined
  readonly oldestSinceMs: number | undefined
  readonly waiting: number
  readonly slots: { readonly max: number; readonly used: number } | undefined
  /** Connected instances, for a service or store. */
  readonly instances: number | undefined
  readonly trouble: string | undefined
}

export interface NodeRow {
  readonly node: number
  readonly address: string
  readonly role: string
  readonly version: string | undefined
  readonly lag: number | undefined
  readonly logBytes: number | undefined
  readonly memoryBytes: number | undefined
  readonly lastSeenMs: number | undefined
  readonly upSinceMs: number | undefined
  readonly error: string | undefined
}

export function resourceRows({ inDoubt, atMs, coordinators }: FleetObservation): readonly ResourceRow[] {
  return (inDoubt?.resources ?? []).map(({ name, kind, inDoubt: found, slots, error, resolverError }) => {
    const cards = (inDoubt?.branches ?? []).filter(({ resource }) => resource === name)
    const oldestMs = Math.max(...cards.map(({ ageMs }) => ageMs))
    return {
      name,
      kind,
      inDoubt: error === undefined ? found : undefined,
      oldestSinceMs: oldestMs >= YOUNG_MS ? Math.round((atMs - oldestMs) / 1_000) * 1_000 : undefined,
      waiting: cards.reduce((sum, { sessionCount, holds }) => sum + sessionCount + (holds?.waiting ?? 0), 0),
      slots,
      instances: leaderOf(coordinators)?.participants?.find((each) => each.name === name)?.instances,
      trouble: error ?? resolverError,
    }
  })
}

export function nodeRows({ coordinators, atMs }: FleetObservation): readonly NodeRow[] {
  const leader = leaderOf(coordinators)
  return coordinators.map(({ node, address, status, error, lastSeenMs }: ObservedCoordinator) => ({
    node,
    address,
    role: status === undefined ? 'no answer' : status === leader ? 'leads' : roleOf(status),
    version: status?.version,
    lag: leader?.members.find((member) => member.node === node)?.lag,
    logBytes: status?.log.bytesOnDisk,
    memoryBytes: status && Math.round(status.residentBytes / 1e6) * 1e6,
    lastSeenMs,
    upSinceMs: status && Math.round((atMs - status.uptimeMs) / 1_000) * 1_000,
    error,
  }))
}

function roleOf({ role, removed, node, members }: NonNullable<ObservedCoordinator['status']>): string {
  if (removed) return 'removed: stop it'
  if (members.find((each) => each.node === node)?.role === 'learner') return 'learns, without a vote'
  return role === 'follower' ? 'follows' : role === 'leader' ? 'starts to lead' : 'seeks votes'
}
