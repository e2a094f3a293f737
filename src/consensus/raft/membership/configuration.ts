import { assert, type NodeId } from '../../../base/index.ts'
import type { Configuration, ConfigurationTarget } from '../types.ts'

// Pure functions on configurations. All lists that they return are in ascending order.

/** The configuration of a node that waits to be added to a group. It has no voters, so the node never campaigns. */
export const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  rebuilding: [],
  retired: [],
}

/** A configuration of these members, not joint. */
export function simpleConfiguration(voters: readonly NodeId[], learners: readonly NodeId[] = []): Configuration {
  return { ...EMPTY_CONFIGURATION, voters, learners }
}

/** True between the two steps of a joint change (thesis §4.3). */
export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0
}

/** True when `node` is a voter, in either half of a joint configuration. */
export function isVoterIn({ voters, votersOutgoing }: Configuration, node: NodeId): boolean {
  return voters.includes(node) || votersOutgoing.includes(node)
}

/** The voters of both halves, without duplicates. */
export function votersOf({ voters, votersOutgoing }: Configuration): readonly NodeId[] {
  return votersOutgoing.length === 0 ? voters : union(voters, votersOutgoing)
}

/** All nodes that receive the log, without duplicates: voters of both halves, then learners. */
export function membersOf(configuration: Configuration): readonly NodeId[] {
  // `learnersNext` are still among the outgoing voters.
  return [...votersOf(configuration), ...configuration.learners]
}

/** True when both have the same nodes in the same lists, in any order. */
export function sameConfiguration(a: Configuration, b: Configuration): boolean {
  return PARTS.every((part) => sameNodes(a[part], b[part]))
}

const PARTS = ['voters', 'votersOutgoing', 'learners', 'learnersNext', 'rebuilding', 'retired'] as const

/**
 * Says which of these invariants a configuration breaks, or returns undefined:
 *
 * 1. No list names a node twice.
 * 2. No node is both a voter (of either half) and a learner.
 * 3. Every node in learnersNext is an outgoing voter, and not a voter of the new half.
 * 4. Every node in rebuilding is a learner, or will be one when the joint configuration ends.
 * 5. No member has a retired id.
 * 6. Without voters there are no other members either.
 */
export function configurationFault(configuration: Configuration): string | undefined {
  const { voters, votersOutgoing, learners, learnersNext, rebuilding, retired } = configuration
  if (PARTS.some((part) => hasRepetition(configuration[part]))) return '1: a node is named twice'
  if (learners.some((node) => isVoterIn(configuration, node))) return '2: a voter is also a learner'
  if (learnersNext.some((node) => voters.includes(node) || !votersOutgoing.includes(node)))
    return '3: a node in learnersNext is not an outgoing voter'
  if (rebuilding.some((node) => !learners.includes(node) && !learnersNext.includes(node)))
    return '4: a node in rebuilding is not a learner'
  if (retired.some((node) => isVoterIn(configuration, node) || learners.includes(node)))
    return '5: a retired id is a member'
  if (voters.length === 0 && (votersOutgoing.length > 0 || learners.length > 0)) return '6: there are no voters'
  return undefined
}

/** @throws InvariantError when the configuration has a fault */
export function assertConfiguration(configuration: Configuration): void {
  const fault = configurationFault(configuration)
  assert(fault === undefined, `the configuration is invalid: ${fault}`)
}

/** True when a target is invalid: it names a node twice, or no voter. */
export function isMalformedTarget({ voters, learners }: ConfigurationTarget): boolean {
  return voters.length === 0 || hasRepetition([...voters, ...learners])
}

/** The target that equals the current members, or the future ones of a joint configuration. */
export function targetOf({ voters, learners, learnersNext }: Configuration): ConfigurationTarget {
  return { voters, learners: union(learners, learnersNext) }
}

/**
 * The next configuration on the way from `present` to `target`. Adding or removing one voter is a simple change: any
 * majority of the old voters shares a node with any majority of the new ones (thesis §4.1), so different nodes may use
 * either configuration at the same time. Any other change needs a joint configuration in between.
 *
 * @param present not joint, because only one change is in progress at a time
 * @param target valid, and without retired ids
 */
export function configurationTowards(present: Configuration, target: ConfigurationTarget): Configuration {
  assert(!isJoint(present), 'a joint configuration ends before the next change begins')
  assert(!isMalformedTarget(target), 'a change has a valid target')
  const changed = without(target.voters, present.voters).length + without(present.voters, target.voters).length
  return changed <= 1 ? simpleTowards(present, target) : jointTowards(present, target)
}

/** The configuration that follows a joint one: the outgoing voters are removed, or learners. */
export function leaveJoint(joint: Configuration): Configuration {
  assert(isJoint(joint), 'only a joint configuration is left')
  return simpleTowards(joint, targetOf(joint))
}

/** Makes `voter` a learner because it lost a part of its log. The leader will promote it again. */
export function configurationToRebuild(present: Configuration, voter: NodeId): Configuration {
  const { voters, learners, rebuilding } = present
  const target = { voters: without(voters, [voter]), learners: union(learners, [voter]) }
  return { ...configurationTowards(present, target), rebuilding: union(rebuilding, [voter]) }
}

/** Makes `learner` a voter. */
export function configurationToPromote(present: Configuration, learner: NodeId): Configuration {
  const { voters, learners } = present
  return configurationTowards(present, { voters: union(voters, [learner]), learners: without(learners, [learner]) })
}

function jointTowards(present: Configuration, target: ConfigurationTarget): Configuration {
  const learners = without(target.learners, present.voters)
  const learnersNext = without(target.learners, learners)
  const isLearner = (node: NodeId) => target.learners.includes(node)
  return {
    voters: sorted(target.voters),
    votersOutgoing: sorted(present.voters),
    learners,
    learnersNext,
    rebuilding: sorted(present.rebuilding.filter(isLearner)),
    // Outgoing voters still count: they retire when the joint configuration ends.
    retired: union(present.retired, without(present.learners, [...target.voters, ...target.learners])),
  }
}

/** The configuration with exactly the members of `target`. The other members of `before` retire. */
function simpleTowards(before: Configuration, target: ConfigurationTarget): Configuration {
  const members = [...target.voters, ...target.learners]
  return {
    voters: sorted(target.voters),
    votersOutgoing: [],
    learners: sorted(target.learners),
    learnersNext: [],
    rebuilding: sorted(before.rebuilding.filter((node) => target.learners.includes(node))),
    retired: union(before.retired, without(membersOf(before), members)),
  }
}

function sorted(nodes: readonly NodeId[]): NodeId[] {
  return [...nodes].sort((a, b) => a - b)
}

function union(a: readonly NodeId[], b: readonly NodeId[]): NodeId[] {
  return sorted([...new Set([...a, ...b])])
}

function without(nodes: readonly NodeId[], gone: readonly NodeId[]): NodeId[] {
  return sorted(nodes.filter((node) => !gone.includes(node)))
}

function hasRepetition(nodes: readonly NodeId[]): boolean {
  return new Set(nodes).size !== nodes.length
}

function sameNodes(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((node) => b.includes(node))
}
