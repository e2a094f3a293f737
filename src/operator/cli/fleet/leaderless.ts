import type { NodeStatus, StatusAnswer } from '../../../coordinator/admin-api/index.ts'

const CAMPAIGNING: ReadonlySet<NodeStatus['role']> = new Set(['preCandidate', 'candidate'])
const NO_LEADER =
  'There is no leader, so nothing can be decided now. Branches in doubt keep their locks until a majority of the coordinators is up: start the others.'
const NO_LEADER_ON_ETCD =
  'No leader answered. If the coordinators run and there is still none in some seconds, they do not reach etcd, where their log is: see their own logs, and run concordat doctor.'
const DENIED = 'The leader is unknown, because coordinators refused this certificate or token.'
const REMOVED =
  'All nodes that answered were removed from the fleet. Give the addresses of current members with --coordinators.'

/**
 * Explains why no leader answered. It claims that there is none only if every possible leader was asked, because an
 * operator acts on that claim.
 */
export function explainLeaderless(answers: readonly StatusAnswer[]): string {
  if (answers.some(({ denied }) => denied)) return DENIED
  const statuses = answers.flatMap(({ status }) => status ?? [])
  // A removed node's view of the others is out of date.
  const current = statuses.filter(({ removed }) => !removed).sort((a, b) => b.term - a.term)
  if (current.length === 0 && statuses.length > 0) return REMOVED
  // A learner keeps naming the last leader until a new one contacts it, so a running election overrules it.
  const isContested = current.some(({ role, term }) => CAMPAIGNING.has(role) && term >= (current[0]?.term ?? 0))
  const named = isContested ? undefined : current.find(({ leader }) => leader !== undefined)?.leader
  if (named !== undefined) return explainNamed(named, current, answers)
  if (current.some(({ log }) => log.kind === 'etcd')) return NO_LEADER_ON_ETCD
  // A node that waits to be added knows no members: take the longest list.
  const voters = current.map(votersOf).reduce((most, each) => (each.length > most.length ? each : most), [])
  const asked = voters.filter(({ node, address }) => isAsked(answers, node, address))
  // An address that did not answer may belong to a voter that the fleet knows under another name.
  const unknown = answers.filter((each) => each.status === undefined && !voters.some((v) => v.address === each.address))
  if (asked.length + unknown.length >= voters.length) return NO_LEADER
  return `No leader among the given addresses, but only ${asked.length} of ${voters.length} voters were asked. Give all addresses with --coordinators.`
}

function explainNamed(leader: number, current: readonly NodeStatus[], answers: readonly StatusAnswer[]): string {
  if (current.some(({ node }) => node === leader)) {
    return `An election has just taken place (node ${leader} is or was the leader). Run this again in a moment.`
  }
  const address = current.flatMap(({ members }) => members).find(({ node }) => node === leader)?.address ?? ''
  if (answers.some((each) => each.address === address)) {
    return `The others name node ${leader} as leader, but it did not answer. Run this again: if it has just died, the others elect a new leader within moments.`
  }
  const location = address === '' ? '' : ` (${address})`
  return `Node ${leader}${location} is the leader, but it was not asked. Give all addresses with --coordinators.`
}

function votersOf({ members }: NodeStatus): NodeStatus['members'] {
  return members.filter(({ role }) => role !== 'learner')
}

function isAsked(answers: readonly StatusAnswer[], node: number, at: string): boolean {
  return answers.some(({ address, status }) => (status === undefined ? address === at : status.node === node))
}
