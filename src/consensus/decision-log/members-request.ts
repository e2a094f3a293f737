import type { NodeId } from '../../base/index.ts'
import { type ConfigurationTarget, targetOf } from '../raft/index.ts'
import type { MemberDetails } from './member-context.ts'
import { MembersRefusedError } from './member-errors.ts'
import type { Member } from './member-list.ts'
import { formatEndpoint, isSameEndpoint, type MemberList } from './member-list.ts'

/** An operator's request to change the members. */
export type MembersRequest =
  /** Adds a new node as a learner, or changes the address of a member, which keeps its role. */
  | ({ readonly kind: 'add' } & Member)
  /** Makes a learner a voter. With `replaces`, that voter is removed in the same step. */
  | { readonly kind: 'promote'; readonly nodeId: NodeId; readonly replaces?: NodeId | undefined }
  /** Makes a voter a learner. */
  | { readonly kind: 'demote'; readonly nodeId: NodeId }
  /** Removes a member for good: its id is never used again. */
  | { readonly kind: 'remove'; readonly nodeId: NodeId }
  /** Changes only the addresses of these members. */
  | { readonly kind: 'move'; readonly moved: readonly Member[] }
  /** These members and no others. */
  | { readonly kind: 'replaceAll'; readonly voters: readonly Member[]; readonly learners: readonly Member[] }

/** The result of a request. */
export interface MembersPlan {
  readonly target: ConfigurationTarget
  /** The addresses of the current members and those of the target. */
  readonly details: ReadonlyMap<NodeId, MemberDetails>
  /** Only addresses change. */
  readonly isMove: boolean
}

/**
 * Computes the target of `request` from the current members. @throws MembersRefusedError when the request does not fit
 * them
 */
export function planMembers(present: MemberList, request: MembersRequest): MembersPlan {
  const target = targetFor(present, request)
  const details = new Map(present.details)
  let isMove = false
  for (const { nodeId, host, port } of addressesIn(request)) {
    const known = details.get(nodeId)
    if (known !== undefined && !isSameEndpoint(known, { host, port })) isMove = true
    details.set(nodeId, { host, port, storeId: known?.storeId })
  }
  for (const member of addressesIn(request)) refuseTaken(member, target, details)
  return { target, details, isMove }
}

function targetFor(present: MemberList, request: MembersRequest): ConfigurationTarget {
  const { voters, learners } = targetOf(present.configuration)
  const isVoter = (nodeId: NodeId) => voters.includes(nodeId)
  const isLearner = (nodeId: NodeId) => learners.includes(nodeId)
  const isRetired = (nodeId: NodeId) => present.isRetired(nodeId)
  const without = (list: readonly NodeId[], gone: NodeId | undefined) => list.filter((nodeId) => nodeId !== gone)
  switch (request.kind) {
    case 'add': {
      const isNew = !isVoter(request.nodeId) && !isLearner(request.nodeId)
      return { voters, learners: isNew ? [...learners, request.nodeId] : learners }
    }
    case 'promote': {
      const { nodeId, replaces } = request
      // A repeated request, because the response to the first one was lost: Raft will refuse it as unchanged.
      if (isVoter(nodeId) && (replaces === undefined || isRetired(replaces))) return { voters, learners }
      demand(isLearner(nodeId), nodeId, 'it is not a learner; add it first')
      if (replaces !== undefined)
        demand(isVoter(replaces), replaces, 'it is not a voter, so it cannot be replaced as one')
      return { voters: [...without(voters, replaces), nodeId], learners: without(learners, nodeId) }
    }
    case 'demote':
      if (isLearner(request.nodeId)) return { voters, learners }
      demand(isVoter(request.nodeId), request.nodeId, 'it is not a voter')
      return { voters: without(voters, request.nodeId), learners: [...learners, request.nodeId] }
    case 'remove':
      if (isRetired(request.nodeId)) return { voters, learners }
      demand(isVoter(request.nodeId) || isLearner(request.nodeId), request.nodeId, 'it is not a member')
      return { voters: without(voters, request.nodeId), learners: without(learners, request.nodeId) }
    case 'move':
      return { voters, learners }
    case 'replaceAll':
      return { voters: request.voters.map(idOf), learners: request.learners.map(idOf) }
  }
}

function addressesIn(request: MembersRequest): readonly Member[] {
  if (request.kind === 'add') return [request]
  if (request.kind === 'move') return request.moved
  return request.kind === 'replaceAll' ? [...request.voters, ...request.learners] : []
}

/**
 * Refuses an address that another member has: one of the two could never be reached, and correcting the mistake would
 * retire a node id.
 */
function refuseTaken(member: Member, { voters, learners }: ConfigurationTarget, details: MembersPlan['details']): void {
  const { nodeId } = member
  const owner = [...voters, ...learners].find((other) => {
    const known = details.get(other)
    return other !== nodeId && known !== undefined && isSameEndpoint(known, member)
  })
  if (owner === undefined) return
  const what = `${formatEndpoint(member)} is the address of member ${owner}. Give node ${nodeId} its own address. If node ${owner} is gone for good and node ${nodeId} takes its place there, first remove node ${owner}`
  throw new MembersRefusedError('addressTaken', [nodeId], what)
}

function demand(holds: boolean, nodeId: NodeId, otherwise: string): void {
  if (!holds) throw new MembersRefusedError('unknownMember', [nodeId], otherwise)
}

function idOf({ nodeId }: Member): NodeId {
  return nodeId
}

export interface ChangeOptions {
  /**
   * Skips the checks that only prevent mistakes: that the live voters remain a quorum, and that new voters have caught
   * up. The rules that Raft needs for safety always apply. The reason goes into the replicated log.
   */
  readonly force?: { readonly reason: string }
}
