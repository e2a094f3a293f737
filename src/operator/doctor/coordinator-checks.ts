import type { NodeStatus } from '../../coordinator/admin-api/index.ts'
import type { CoordinatorAnswer } from './ask-coordinators.ts'
import { type Finding, Findings } from './finding.ts'

/** Operators compare times of several machines; more skew than this misleads them. */
const SKEW_WARNING_MS = 5_000
/** Coordinators refuse txids that are an hour off; this leaves part of that hour to the clients' own skew. */
const SKEW_ERROR_MS = 600_000
/** A branch is normally settled long before this. */
const DOUBT_WARNING_MS = 60_000

/** Checks one coordinator using the status that it reports. */
export function checkCoordinator(answer: CoordinatorAnswer, cluster: string): readonly Finding[] {
  const { status } = answer
  const findings = checkReached(answer, cluster)
  if (status?.cluster === cluster) {
    checkConnections(status, findings)
    checkLog(status, findings)
    checkDatabases(status, findings)
  }
  return findings.found
}

/** Checks that a coordinator of this fleet answers at an address, and that its clock agrees. */
export function checkReached(answer: CoordinatorAnswer, cluster: string): Findings {
  const { address, status, error = '' } = answer
  const findings = new Findings(status === undefined ? `coordinator at ${address}` : `coordinator ${status.node}`)
  if (answer.denied)
    findings.error(
      'accessDenied',
      error,
      'Correct the certificate or token in this file, or `access` on that coordinator.',
    )
  else if (status === undefined) findings.error('noAnswer', error, NO_ANSWER_ADVICE)
  else if (status.cluster !== cluster)
    findings.error(
      'wrongCluster',
      `${address} is a coordinator of cluster ${status.cluster}, but the configuration says ${cluster}.`,
      'Correct the addresses or the cluster name in the configuration.',
    )
  else {
    if (status.removed)
      findings.error(
        'removed',
        `It answers at ${address}, but was removed from the fleet.`,
        'Stop it for good, and remove it from the configuration.',
      )
    else findings.ok('answers', `It answers at ${address}: ${status.role}, release ${status.version}.`)
    checkClock(answer, status, findings)
  }
  return findings
}

const NO_ANSWER_ADVICE =
  'Check that it runs, that no firewall blocks its port, and that its certificates are accepted. If it is lost for good, replace it: docs/operating/deploy.md.'

/** The coordinator read its clock between `askedMs` and `answeredMs`; only what is outside of that span is skew. */
function checkClock({ askedMs, answeredMs }: CoordinatorAnswer, { wallMs }: NodeStatus, findings: Findings): void {
  const skewMs = wallMs > answeredMs ? wallMs - answeredMs : Math.min(0, wallMs - askedMs)
  const seconds = Math.round(Math.abs(skewMs) / 1_000)
  const what = `Its clock is ${seconds} s ${skewMs > 0 ? 'ahead of' : 'behind'} this machine's`
  const advice = 'Synchronise the clocks of all machines (NTP).'
  if (Math.abs(skewMs) >= SKEW_ERROR_MS)
    findings.error(
      'clock',
      `${what}, so it may refuse transactions as too old or too new (TXN_TOO_OLD, TXN_TOO_NEW).`,
      advice,
    )
  else if (Math.abs(skewMs) >= SKEW_WARNING_MS)
    findings.warning(
      'clock',
      `${what}, so times in logs and tables don't match. From one hour on, transactions are refused.`,
      advice,
    )
  else findings.ok('clock', "Its clock agrees with this machine's.")
}

/** Uses the coordinator's own view: a port may be open from this machine and closed from that one. */
function checkConnections({ node, members, removed }: NodeStatus, findings: Findings): void {
  if (removed) return
  const cut = members.filter((member) => member.node !== node && !member.connected)
  if (cut.length === 0) return
  const names = cut.map((member) => `${member.node} (${member.address})`).join(', ')
  findings.warning(
    'notConnected',
    `It has no connection to node ${names}.`,
    'Check that the other node runs and that its port is open from this coordinator, whose log says more.',
  )
}

function checkLog({ log }: NodeStatus, findings: Findings): void {
  if (log.spaceLow && log.kind === 'etcd')
    findings.error(
      'etcdFull',
      'The store of etcd has reached its quota, so nothing can be decided.',
      'Compact and defragment it, then `etcdctl alarm disarm`: docs/operating/etcd.md.',
    )
  else if (log.spaceLow)
    findings.error(
      'diskFull',
      'Its disk is full except for the space reserved for decisions, so it refuses new transactions.',
      'Free disk space: docs/operating/incidents.md.',
    )
}

/** Uses the coordinator's own view: its network path to a database may differ from this machine's. */
function checkDatabases({ resources, serving }: NodeStatus, findings: Findings): void {
  for (const { name, error, inDoubt, oldestMs } of resources) {
    if (error !== undefined)
      findings.error(
        'databaseError',
        `It can’t use ${name}: ${error}`,
        'Follow the advice for that database or service, if this report has one. Otherwise check the network between the coordinator and it. If a decision is not acknowledged: docs/operating/incidents.md.',
      )
    else if (serving && oldestMs !== undefined && oldestMs > DOUBT_WARNING_MS)
      findings.warning(
        'longInDoubt',
        `In ${name} ${inDoubt === 1 ? 'a branch has' : `${inDoubt} branches have`} been in doubt for ${Math.round(oldestMs / 1_000)} s${inDoubt === 1 ? '' : ' at most'}.`,
        'To see why, and what they block: concordat in-doubt.',
      )
  }
}
