import { type ConfiguredResource, type NodeStatus, problemsOf } from '../../coordinator/admin-api/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { checkSameAccess } from './access-checks.ts'
import type { CoordinatorAnswer } from './ask-coordinators.ts'
import { type Finding, Findings } from './finding.ts'
import { checkParticipants } from './participant-checks.ts'

type Named = Pick<ConfiguredResource, 'name' | 'kind' | 'place'>

/** Checks that compare the coordinators with each other. */
export function checkFleetAnswers(answers: readonly CoordinatorAnswer[], config: ServerConfig): readonly Finding[] {
  const findings = new Findings('fleet')
  const statuses = answers.flatMap(({ status }) => status ?? [])
  const present = statuses.filter(({ removed, cluster }) => !removed && cluster === config.cluster)
  if (present.length === 0) {
    // They are running but denied access, so their state is unknown.
    if (answers.some(({ denied }) => denied)) return findings.found
    findings.error(
      'noQuorum',
      'No coordinator answers, so nothing can be decided.',
      'Start the coordinators. If they are lost: docs/operating/incidents.md.',
    )
    return findings.found
  }
  const latest = newest(present)
  checkLeader(latest, findings)
  checkQuorum(present, findings)
  checkMembers(latest, config, findings)
  checkHealth(latest, findings)
  checkReleases(present, findings)
  checkOneLog(present, latest, findings)
  checkSameResources(present, findings)
  checkSameAccess(present, config, findings)
  if (latest.serving) checkParticipants(latest, findings)
  checkOperatorAttention(latest, findings)
  return findings.found
}

function checkLeader({ serving, node, term }: NodeStatus, findings: Findings): void {
  if (!serving)
    findings.error(
      'noLeader',
      'None of the coordinators that answer is the leader, so nothing can be decided now.',
      'Run this again: an election takes less than a second. If there is still no leader, a majority is missing.',
    )
  else findings.ok('leader', `Node ${node} is the leader, term ${term}.`)
}

function checkQuorum(present: readonly NodeStatus[], findings: Findings): void {
  const { members, log } = newest(present)
  if (log.kind === 'etcd') return checkSpares(present, members.length, findings)
  const voters = members.filter(({ role }) => role !== 'learner')
  const answering = voters.filter(({ node }) => present.some((each) => each.node === node)).length
  const majority = Math.floor(voters.length / 2) + 1
  const what = `${answering} of ${voters.length} voters answer, and a majority is ${majority}`
  if (answering < majority)
    findings.error(
      'noQuorum',
      `${what}: nothing can be decided.`,
      'Start the other voters. If a majority is lost for good: docs/operating/incidents.md.',
    )
  else if (answering < voters.length)
    findings.warning(
      'votersMissing',
      `${what}: ${answering === majority ? 'if one more fails, nothing can be decided' : 'the fleet tolerates fewer failures than it should'}.`,
      'Start the missing voters, or replace them: docs/operating/deploy.md.',
    )
  else if (voters.length < 3)
    findings.warning(
      'noSpareVoter',
      `${what}: if one fails, nothing can be decided.`,
      'Run three: docs/operating/deploy.md.',
    )
  else findings.ok('quorum', `${what}.`)
  if (voters.length >= 4 && voters.length % 2 === 0)
    findings.warning(
      'evenVoters',
      `${voters.length} voters tolerate no more failures than ${voters.length - 1}, and need a larger majority for each decision.`,
      'Add or remove a voter, so that the number is odd.',
    )
}

/** With a log in etcd, one coordinator is enough to decide. */
function checkSpares(present: readonly NodeStatus[], known: number, findings: Findings): void {
  const what = `${present.length} of ${known} coordinators answer. Their log is in etcd, so one is enough to decide`
  if (present.length > 1) findings.ok('quorum', `${what}.`)
  else findings.warning('noSpareCoordinator', `${what}, but no other one can take over.`, 'Start a second coordinator.')
}

/** Outdated members in the file only matter when it starts a new fleet, a new node or this command. */
function checkMembers(latest: NodeStatus, { members, node }: ServerConfig, findings: Findings): void {
  const known = latest.members.map((each) => `${each.node}=${each.address}`)
  const written = members.map(({ id, address }) => `${id}=${address}`)
  const missing = known.filter((each) => !written.includes(each))
  const extra = written.filter((each) => !known.includes(each))
  if (missing.length + extra.length > 0)
    findings.warning(
      'membersDiffer',
      `The configuration and the fleet name different members${missing.length > 0 ? `; only the fleet: ${missing.join(', ')}` : ''}${extra.length > 0 ? `; only the configuration: ${extra.join(', ')}` : ''}.`,
      'The fleet’s own list counts (concordat members list). Copy it into the configuration files, which commands and new nodes read.',
    )
  else if (!latest.members.some((each) => each.node === node))
    findings.warning(
      'notMember',
      `Node ${node}, which this configuration is for, is not a member.`,
      'Add it: concordat members add.',
    )
  else findings.ok('members', `The configuration names the members of the fleet: ${written.join(', ')}.`)
}

/** Problems that the members report about each other, even about one that this machine can't reach. */
function checkHealth({ members }: NodeStatus, findings: Findings): void {
  for (const member of members)
    for (const { kind, message, advice } of problemsOf(member))
      if (kind === 'unreachable') findings.error('memberUnreachable', `Node ${member.node} ${message}.`, advice)
      else findings.warning('unfitToLead', `Node ${member.node} ${message}.`, advice)
}

function checkReleases(present: readonly NodeStatus[], findings: Findings): void {
  const releases = [...new Set(present.map(({ version }) => version))]
  if (releases.length > 1)
    findings.warning(
      'mixedReleases',
      `The coordinators run different releases: ${releases.join(', ')}.`,
      'That is fine during an upgrade. Otherwise upgrade the older ones.',
    )
}

function checkSameResources(present: readonly NodeStatus[], findings: Findings): void {
  const names = new Set(present.flatMap(({ configured }) => configured.map(({ name }) => name)))
  const before = findings.found.length
  for (const name of names) checkSameResource(name, present, findings)
  if (findings.found.length === before && names.size > 0)
    findings.ok('sameResources', `Every coordinator is configured with the same databases: ${[...names].join(', ')}.`)
}

function checkSameResource(name: string, present: readonly NodeStatus[], findings: Findings): void {
  const named = present.map(({ node, configured }) => ({
    node,
    found: configured.find((each) => each.name === name),
  }))
  const lacking = named.filter(({ found }) => found === undefined).map(({ node }) => node)
  if (lacking.length > 0)
    findings.error(
      'resourceMissing',
      `Database ${name} is not configured on node ${lacking.join(', ')}, so its branches in doubt are not settled while that node leads.`,
      'Configure the same resources on every coordinator, and restart those that you changed.',
    )
  const places = byPlace(named)
  if (places.size > 1)
    findings.warning(
      'resourcesDiffer',
      `The coordinators have different addresses for database ${name}: ${[...places].map(([place, nodes]) => `${place} on node ${nodes.join(', ')}`).join('; ')}.`,
      'That is fine if they all lead to the same server. Otherwise correct the URL, or the resolver looks for branches in the wrong database.',
    )
}

function byPlace(
  named: readonly { readonly node: number; readonly found: Named | undefined }[],
): Map<string, number[]> {
  const places = new Map<string, number[]>()
  for (const { node, found } of named) {
    if (found === undefined) continue
    const place = `${found.kind} ${found.place}`
    places.getOrInsert(place, []).push(node)
  }
  return places
}

/** Coordinators with the same cluster name may still keep different logs. */
function checkOneLog(present: readonly NodeStatus[], latest: NodeStatus, findings: Findings): void {
  const identified = present.filter(({ logId }) => typeof logId === 'string')
  if (new Set(identified.map(({ logId }) => logId)).size > 1)
    findings.error(
      'twoLogs',
      `The coordinators keep different logs: ${identified.map(({ node, logId }) => `node ${node} has ${logId}`).join(', ')}.`,
      'See "Two logs" in docs/operating/incidents.md.',
    )
  else if (latest.serving && latest.logId === null)
    findings.warning(
      'noLogIdentity',
      'The log has no identity yet, so it may abort the transactions of another log with the same cluster name.',
      'Upgrade and start every coordinator, or remove those that are gone.',
    )
}

/** Reports what needs an operator. */
function checkOperatorAttention({ transactions, guard }: NodeStatus, findings: Findings): void {
  const { settlements } = transactions
  if (transactions.heuristics > 0)
    findings.warning(
      'heuristics',
      `${transactions.heuristics} branches did not end as decided, or their result is unknown.`,
      'To list them: concordat list --state heuristic.',
    )
  if (settlements > 0)
    findings.warning(
      'settlements',
      `${settlements === 1 ? 'A manual override' : `${settlements} manual overrides`} went against the decision, or the result is unknown, and no operator has acknowledged that.`,
      'To list them: concordat in-doubt. How to handle them: docs/operating/incidents.md.',
    )
  if (guard !== undefined)
    findings.warning(
      'guard',
      'A part of the log was lost, and transactions whose decisions may have been in it wait for an operator.',
      'To see what to do: concordat guard.',
    )
}

/** The status of the leader, or of the most up-to-date node. */
function newest(present: readonly NodeStatus[]): NodeStatus {
  return present.toSorted(
    (a, b) => Number(b.serving) - Number(a.serving) || b.term - a.term || b.lastApplied - a.lastApplied,
  )[0]!
}
