import { type InDoubtAnswer, leaderOf, type NodeStatus, problemsOf } from '../../../../coordinator/admin-api/index.ts'
import type { FleetObservation } from '../sources/fleet-observer.ts'
import { branchFindings } from './branch-findings.ts'
import { type Finding, HEURISTIC_OUTCOMES, type Link, ranked, SHOW_BRANCHES, THE_GUARD } from './finding.ts'
import { formatList, pluralize } from './format.ts'
import { briefly, isEtcdFull } from './rows.ts'

const link: Link = { text: 'Show the fleet', path: 'fleet' }
const NO_LEADER = 'There is no leader, so transactions over several databases wait.'
export const ETCD_IS_FULL = 'etcd has reached its quota, so nothing can be decided'
const NO_RESERVE = 'The next loss stops all decisions.'

/** What is wrong with the fleet, most severe first. */
export function fleetFindings(seen: FleetObservation): readonly Finding[] {
  const leader = leaderOf(seen.coordinators)
  return ranked([
    ...deciding(seen, leader),
    ...doubts(seen, leader),
    ...halfDone(seen),
    ...members(leader),
    ...disks(seen, leader),
  ])
}

function deciding({ coordinators, error }: FleetObservation, leader: NodeStatus | undefined): readonly Finding[] {
  if (coordinators.length === 0)
    return [{ level: 'bad', text: 'No coordinator answers.', advice: error && `Cause: ${briefly(error)}` }]
  // A node that runs at a wrong address has a finding of its own, and starting it would not help.
  const misplaced = (leader?.members ?? []).filter((each) =>
    problemsOf(each).some(({ kind }) => kind === 'unreachable'),
  )
  const silent = coordinators
    .filter(({ node, status }) => status === undefined && !misplaced.some((each) => each.node === node))
    .map(({ node }) => node)
  const who = `${silent.length === 1 ? 'Node' : 'Nodes'} ${formatList(silent)}`
  const away = silent.length === 1 ? `${who} does not answer` : `${who} do not answer`
  const them = silent.length === 1 ? 'it' : 'them'
  if (coordinators.some(({ status }) => status?.log.kind === 'etcd'))
    return decidingOnEtcd(leader, silent.length === 0 ? undefined : away, them, coordinators)
  if (leader === undefined) {
    const why = silent.length === 0 ? 'The coordinators are electing one.' : `${away}.`
    const text = `${NO_LEADER} ${why}`
    const election = 'An election takes about a second. If this persists, read the coordinators’ logs.'
    if (silent.length === 0) return [{ level: 'bad', text, advice: election, link }]
    if (isMajorityLeft(coordinators))
      return [{ level: 'bad', text, advice: `The others are a majority. ${election}`, link }]
    const manual = { text: 'The majority is lost', path: 'operating/incidents.md#the-majority-is-lost' }
    return [{ level: 'bad', text, advice: `Start ${them} again if you can.`, link, manual }]
  }
  if (silent.length === 0) return []
  const text = textFor(away, silent, leader)
  const manual = { text: 'Replace a node', path: 'operating/deploy.md#replace-a-node' }
  return [{ level: 'warn', text, advice: `Start ${them}, or replace ${them}.`, link, manual }]
}

/** With a log in etcd, the coordinators need no majority: any one that reaches etcd can lead. */
function decidingOnEtcd(
  leader: NodeStatus | undefined,
  away: string | undefined,
  them: string,
  coordinators: FleetObservation['coordinators'],
): readonly Finding[] {
  const unreached: Finding = {
    level: 'bad',
    text: NO_LEADER,
    advice:
      'A coordinator takes over within seconds if it reaches etcd. If this persists, check etcd, and run concordat doctor.',
    link,
    manual: { text: 'The log in etcd', path: 'operating/etcd.md' },
  }
  const runningCount = coordinators.filter(({ status }) => status !== undefined).length
  const text = runningCount === 1 && leader !== undefined ? `${away}. ${NO_RESERVE}` : `${away}.`
  const silent: Finding = { level: 'warn', text, advice: `Start ${them} again.`, link }
  // A full etcd has a finding of its own.
  const isUnexplained = leader === undefined && !isEtcdFull(coordinators)
  return [...(isUnexplained ? [unreached] : []), ...(away === undefined ? [] : [silent])]
}

function isMajorityLeft(coordinators: FleetObservation['coordinators']): boolean {
  const alive = coordinators.flatMap(({ status }) => status ?? [])
  const voters = alive[0]?.members.filter(({ role }) => role === 'voter') ?? []
  return voters.filter((voter) => alive.some(({ node }) => node === voter.node)).length > voters.length / 2
}

function textFor(away: string, silent: readonly number[], leader: NodeStatus): string {
  const voters = leader.members.filter(({ role }) => role === 'voter')
  const alive = voters.filter(({ node }) => !silent.includes(node)).length
  const isLast = alive <= Math.floor(voters.length / 2) + 1
  return isLast ? `${away}. ${NO_RESERVE}` : `${away}.`
}

function doubts({ inDoubt, atMs }: FleetObservation, leader: NodeStatus | undefined): readonly Finding[] {
  if (inDoubt === undefined) {
    const text = 'The leader did not report the branches in doubt in time.'
    return leader === undefined ? [] : [{ level: 'warn', text, advice: 'If this persists, run concordat in-doubt.' }]
  }
  return [...(inDoubt.guard === null ? [] : [guardFinding(inDoubt)]), ...branchFindings(inDoubt, atMs)]
}

function guardFinding({ branches, branchCount, resources, current }: InDoubtAnswer): Finding {
  const finding = (level: Finding['level'], advice: string): Finding => ({
    level,
    text: 'The guard is set, because a recovery or restore may have lost part of the log.',
    advice: `New transactions work normally. ${advice}`,
    manual: THE_GUARD,
  })
  if (branches.some(({ guarded }) => guarded))
    return finding('bad', 'End the guarded branches manually, then run concordat guard lift.')
  const isComplete = current && branchCount <= branches.length && resources.every(({ error }) => error === undefined)
  return isComplete
    ? finding('warn', 'No guarded branch was found, so you can run concordat guard lift.')
    : finding('bad', 'If no database holds a guarded branch, run concordat guard lift.')
}

function halfDone({ inDoubt }: FleetObservation): readonly Finding[] {
  const { transactions = [], settlements = [] } = inDoubt?.attention ?? {}
  const txids = new Set([...transactions, ...settlements].map(({ txid }) => txid))
  if (txids.size === 0) return []
  const text = `${pluralize(txids.size, 'transaction')} may have left inconsistent data.`
  const advice = 'A branch ended against the decision, without it, or in an unknown way.'
  return [{ level: 'bad', text, advice, link: SHOW_BRANCHES, manual: HEURISTIC_OUTCOMES }]
}

function members(leader: NodeStatus | undefined): readonly Finding[] {
  return (leader?.members ?? []).flatMap(({ node, ...member }) =>
    problemsOf(member)
      .filter(({ kind }) => kind !== 'diskFull')
      .map(({ message, advice }): Finding => ({ level: 'warn', text: `Node ${node} ${message}.`, advice, link })),
  )
}

function disks({ coordinators }: FleetObservation, leader: NodeStatus | undefined): readonly Finding[] {
  if (isEtcdFull(coordinators)) {
    const text = `${ETCD_IS_FULL}${leader === undefined ? ', and no leader can be elected' : ''}.`
    const advice = 'Compact and defragment etcd, then clear its alarm. The coordinators resume automatically.'
    return [{ level: 'bad', text, advice, manual: { text: 'Space in etcd', path: 'operating/etcd.md#space' } }]
  }
  const full = coordinators.filter(({ status }) => status?.log.spaceLow === true)
  if (full.length === 0) return []
  const nodes = formatList(full.map(({ node }) => node))
  const what = full.length === 1 ? `The disk of node ${nodes} is full.` : `The disks of nodes ${nodes} are full.`
  const finding = (level: Finding['level'], effect: string): Finding => ({
    level,
    text: `${what} ${effect}`,
    advice: 'Free space outside the data directory, or enlarge the volume.',
    link,
    manual: { text: 'A full disk', path: 'operating/incidents.md#a-slow-or-full-disk' },
  })
  if (leader === undefined) return [finding('bad', 'A leader with a full disk refuses new transactions.')]
  if (leader.log.spaceLow) return [finding('bad', 'The leader refuses new transactions.')]
  // A follower stores entries until its reserve is used up, and then falls behind.
  return isMajorityLeft(coordinators.filter(({ status }) => status?.log.spaceLow !== true))
    ? [finding('warn', 'The other nodes still decide transactions.')]
    : [finding('bad', 'Decisions stop when the reserved space is used up.')]
}
