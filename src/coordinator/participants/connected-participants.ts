import type { ClusterId } from '../../base/index.ts'
import type { InDoubtReport } from '../../databases/sql/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import { bareBranch, type InDoubtSource, reportOf } from './in-doubt-source.ts'
import type { HeldBranches, Instance, ParticipantRegistry } from './participant-registry.ts'

/**
 * The participants that connect to the coordinators (services and key-value stores), so that `in-doubt` can ask
 * them for their branches. Services with URLs are not included, nor joined processes, which prepare in databases.
 */
export function connectedParticipants(registry: ParticipantRegistry): readonly InDoubtSource[] {
  return registry.list().flatMap(({ name }) => {
    const instances = registry.instancesOf(name)
    const isConnected = instances.length === 0 || instances.some(({ inDoubt }) => inDoubt !== undefined)
    if (!isConnected || resourceOfJoined(name) !== undefined) return []
    return [{ name, kind: 'participant', read: (cluster) => ask(instances, cluster) } as const]
  })
}

/** @throws Error if any instance does not answer, because it may hold branches that no other instance has */
async function ask(instances: readonly Instance[], cluster: ClusterId): Promise<InDoubtReport> {
  if (instances.length === 0) throw new Error(NOT_CONNECTED)
  const answers = await Promise.all(instances.map((instance) => instance.inDoubt?.() ?? NONE))
  const branches = answers.flatMap((answer) =>
    answer.branches.map(({ txid, branch, ageMs, holds }) => ({ ...bareBranch(cluster, txid, branch), ageMs, holds })),
  )
  const more = answers.reduce((sum, answer) => sum + answer.count, 0) - branches.length
  // Unvoted branches come last, so that the voted one wins if two instances list the same branch.
  const unvoted = answers
    .flatMap((answer) => answer.unvoted ?? [])
    .map(({ txid, branch }) => ({ ...bareBranch(cluster, txid, branch), isPromised: false }))
  return reportOf([...branches, ...unvoted], more > 0 ? [`it has ${more} more branches in doubt than it lists`] : [])
}

const NONE: HeldBranches = { count: 0, branches: [] }

export const NOT_CONNECTED = 'no instance is connected, so its branches can’t be read'
