import {
  type InDoubtBranch,
  type InDoubtResource,
  leaderOf,
  type NodeStatus,
  problemsOf,
} from '../../../../coordinator/admin-api/index.ts'
import type { FleetObservation } from '../fleet-observer.ts'
import { formatList, pluralize } from './format.ts'
import { obstacleOf } from './obstacle.ts'

/** One sentence about the fleet. */
export interface FleetFinding {
  /** `bad`: harm is being done, or a guarantee is at risk. `warn`: the next fault would do harm. */
  readonly level: 'bad' | 'warn' | 'ok'
  readonly text: string
  /** The condition has held at least since this time. */
  readonly sinceMs?: number
  /** What to do. */
  readonly advice?: string | undefined
  /** The page that shows more. */
  readonly page?: 'in-doubt' | 'fleet'
}

/** Younger branches are normal under load. */
const OLD_MS = 5_000
/** As in the alerts for Prometheus. */
const VERY_OLD_MS = 60_000
const SLOTS_SHARE = 0.8
const LEVELS: readonly FleetFinding['level'][] = ['bad', 'warn', 'ok']

/** The findings about the fleet, most severe first. Never empty. */
export function fleetFindings(seen: FleetObservation): readonly FleetFinding[] {
  const leader = leaderOf(seen.coordinators)
  const findings = [
    ...deciding(seen, leader),
    ...doubts(seen, leader),
    ...halfDone(seen),
    ...places(seen),
    ...members(leader),
    ...disks(seen),
  ]
  if (findings.length === 0)
    return [{ level: 'ok', text: `All is well: node ${leader?.node} decides, and nothing is in doubt for long.` }]
  return findings.sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level))
}

function deciding({ coordinators }: FleetObservation, leader: NodeStatus | undefined): readonly FleetFinding[] {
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
  if (leader === undefined) {
    const why = silent.length === 0 ? 'The coordinators are electing a leader.' : `${away}.`
    const election = 'takes a second. If it stays, look at the coordinators’ logs.'
    const advice =
      silent.length === 0
        ? `This ${election}`
        : isMajorityLeft(coordinators)
          ? `The others are a majority, and elect a leader. This ${election}`
          : `Start ${them}. If a majority is lost for good, follow "The majority is lost" in docs/operating/incidents.md.`
    const text = `No coordinator decides, so transactions over several databases wait. ${why}`
    return [{ level: 'bad', text, advice, page: 'fleet' }]
  }
  if (silent.length === 0) return []
  const text = leader.log.kind === 'etcd' ? `${away}.` : textFor(away, silent, leader)
  return [{ level: 'warn', text, advice: `Start ${them}, or replace ${them} (docs/operating/deploy.md).`, page: 'fleet' }]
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
  return isLast ? `${away}. The next loss stops all decisions.` : `${away}.`
}

function doubts({ inDoubt, atMs }: FleetObservation, leader: NodeStatus | undefined): readonly FleetFinding[] {
  if (inDoubt === undefined) {
    const text = 'The leader did not tell in time which branches are in doubt.'
    return leader === undefined ? [] : [{ level: 'warn', text, advice: 'If this stays, run concordat in-doubt.' }]
  }
  const guard: readonly FleetFinding[] =
    inDoubt.guard === null
      ? []
      : [
          {
            level: 'bad',
            text: 'A part of the log was lost, so some transactions are not decided.',
            advice: 'Run concordat guard, and follow "The guard" in docs/operating/incidents.md.',
          },
        ]
  const old = inDoubt.branches.filter(({ ageMs }) => ageMs >= OLD_MS)
  const names = [...new Set(old.map(({ resource }) => resource))]
  return [
    ...guard,
    ...orphans(old),
    ...names.map((name) =>
      doubtIn(
        name,
        inDoubt.resources.find((place) => place.name === name),
        old.filter(({ resource }) => resource === name),
        atMs,
      ),
    ),
  ]
}

function orphans(old: readonly InDoubtBranch[]): readonly FleetFinding[] {
  const { length } = old.filter(({ orphan }) => orphan)
  if (length === 0) return []
  const text = `${pluralize(length, 'orphaned branch')}: no coordinator here can decide ${length === 1 ? 'it' : 'them'}.`
  return [{ level: 'bad', text, advice: 'Follow "Orphaned branches" in docs/operating/incidents.md.', page: 'in-doubt' }]
}

function doubtIn(
  name: string,
  place: InDoubtResource | undefined,
  branches: readonly InDoubtBranch[],
  atMs: number,
): FleetFinding {
  const obstacle = obstacleOf(place)
  const oldestMs = Math.max(...branches.map(({ ageMs }) => ageMs))
  const waiting = branches.reduce((sum, { sessionCount, holds }) => sum + sessionCount + (holds?.waiting ?? 0), 0)
  const blocked = waiting === 0 ? '' : `, blocking ${pluralize(waiting, 'session')}`
  return {
    level: waiting > 0 || oldestMs >= VERY_OLD_MS ? 'bad' : 'warn',
    text: `${name}: ${pluralize(branches.length, 'branch')} in doubt${blocked}.`,
    sinceMs: Math.round((atMs - oldestMs) / 1_000) * 1_000,
    advice: obstacle && `In the way: ${obstacle.reason}`,
    page: 'in-doubt',
  }
}

function halfDone({ inDoubt }: FleetObservation): readonly FleetFinding[] {
  const { transactions = [], settlements = [] } = inDoubt?.attention ?? {}
  const txids = new Set([...transactions, ...settlements].map(({ txid }) => txid))
  if (txids.size === 0) return []
  const text = `${pluralize(txids.size, 'transaction')} did not end as decided in every database.`
  return [{ level: 'bad', text, advice: 'Correct the data, then acknowledge it.', page: 'in-doubt' }]
}

function places({ inDoubt }: FleetObservation): readonly FleetFinding[] {
  return (inDoubt?.resources ?? []).flatMap(({ name, error, resolverError, slots }): FleetFinding[] => {
    const why = error ?? resolverError
    // The finding about its branches names the cause already.
    const isNamed = inDoubt?.branches.some(({ resource, ageMs }) => resource === name && ageMs >= OLD_MS)
    if (why !== undefined && !isNamed) return [{ level: 'warn', text: `${name}: ${why}`, page: 'fleet' }]
    if (slots === undefined || slots.used <= SLOTS_SHARE * slots.max) return []
    const text = `${name} has ${slots.max - slots.used} of ${slots.max} slots for prepared transactions left.`
    return [{ level: 'warn', text, advice: 'Raise max_prepared_transactions.', page: 'fleet' }]
  })
}

function members(leader: NodeStatus | undefined): readonly FleetFinding[] {
  return (leader?.members ?? []).flatMap(({ node, ...member }) =>
    problemsOf(member)
      .filter(({ kind }) => kind !== 'diskFull')
      .map(
        ({ message, advice }): FleetFinding => ({
          level: 'warn',
          text: `Node ${node} ${message}.`,
          advice,
          page: 'fleet',
        }),
      ),
  )
}

function disks({ coordinators }: FleetObservation): readonly FleetFinding[] {
  return coordinators.flatMap(({ status }): FleetFinding[] => {
    if (status?.log.spaceLow !== true) return []
    if (status.log.kind === 'etcd') {
      const text = 'The store of etcd has reached its quota, so nothing can be decided.'
      return [{ level: 'bad', text, advice: 'Follow "Space" in docs/operating/etcd.md.', page: 'fleet' }]
    }
    const text = `The disk of node ${status.node} is too full for new transactions.`
    return [{ level: 'bad', text, advice: 'Make room outside of its data directory.', page: 'fleet' }]
  })
}
