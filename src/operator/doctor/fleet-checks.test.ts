import { expect, test } from 'vitest'
import { addressOf, answerOf, silent, statusOf, worse } from '../../../lab/support/doctor/statuses.ts'
import type { MemberStatus, NodeStatus } from '../../coordinator/admin-api/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { checkFleetAnswers } from './fleet-checks.ts'

function configOf(...nodes: readonly number[]): ServerConfig {
  return {
    cluster: 'trips',
    node: 1,
    members: nodes.map((id) => ({ id, address: addressOf(id) })),
  } as unknown as ServerConfig
}

const THREE = configOf(1, 2, 3)
const all = (changes: Partial<NodeStatus> = {}) => [1, 2, 3].map((node) => answerOf(node, changes))

function voters(...nodes: readonly number[]): readonly MemberStatus[] {
  return nodes.map((node) => ({ node, role: 'voter', address: addressOf(node), connected: true, lag: undefined }))
}

test('a fleet that is well has nothing but ok', () => {
  const findings = checkFleetAnswers(all(), THREE)
  expect(worse(findings)).toEqual([])
  expect(findings.map(({ what }) => what)).toEqual(['leader', 'quorum', 'members', 'sameResources'])
})

test('the loss of one of three is a warning, of two an error, of all an error', () => {
  expect(worse(checkFleetAnswers([answerOf(1), answerOf(2), silent(3)], THREE))).toEqual(['warning votersMissing'])
  expect(worse(checkFleetAnswers([answerOf(2), silent(1), silent(3)], THREE))).toEqual([
    'error noLeader',
    'error noQuorum',
  ])
  expect(worse(checkFleetAnswers([silent(1), silent(2), silent(3)], THREE))).toEqual(['error noQuorum'])
})

test('learners do not count for a majority', () => {
  const members = [
    ...voters(1),
    { ...voters(2)[0]!, role: 'learner' as const },
    { ...voters(3)[0]!, role: 'learner' as const },
  ]
  expect(worse(checkFleetAnswers(all({ members }), THREE))).toEqual(['warning noSpareVoter'])
})

test('one voter, two and four are too few or one too many', () => {
  const of = (...nodes: readonly number[]) =>
    worse(
      checkFleetAnswers(
        nodes.map((node) => answerOf(node, { members: voters(...nodes) })),
        configOf(...nodes),
      ),
    )
  expect(of(1)).toEqual(['warning noSpareVoter'])
  expect(of(1, 2)).toEqual(['warning noSpareVoter'])
  expect(of(1, 2, 3, 4)).toEqual(['warning evenVoters'])
  expect(of(1, 2, 3, 4, 5)).toEqual([])
})

test('members that only the file or only the fleet names are a warning that tells which', () => {
  const findings = checkFleetAnswers(all(), configOf(1, 2, 4))
  expect(worse(findings)).toEqual(['warning membersDiffer'])
  expect(findings.find(({ what }) => what === 'membersDiffer')?.message).toMatch(
    /only the fleet: 3=10\.0\.0\.3:7400; only the configuration: 4=10\.0\.0\.4:7400/,
  )
})

test('a database that a coordinator lacks is an error, one that lies elsewhere a warning', () => {
  const two = answerOf(2, { configured: [] })
  expect(worse(checkFleetAnswers([answerOf(1), two, answerOf(3)], THREE))).toEqual(['error resourceMissing'])
  const elsewhere = answerOf(2, { configured: [{ name: 'flights', kind: 'postgres', place: 'old:5432/trips' }] })
  const findings = checkFleetAnswers([answerOf(1), elsewhere, answerOf(3)], THREE)
  expect(worse(findings)).toEqual(['warning resourcesDiffer'])
  expect(findings.find(({ what }) => what === 'resourcesDiffer')?.message).toMatch(
    /postgres db:5432\/trips on node 1, 3; postgres old:5432\/trips on node 2/,
  )
})

test('different releases are a warning and no error', () => {
  const answers = [answerOf(1), answerOf(2), answerOf(3, { version: '0.9.0' })]
  expect(worse(checkFleetAnswers(answers, THREE))).toEqual(['warning mixedReleases'])
})

test('the leader reports what waits for an operator', () => {
  const leader = answerOf(1, {
    transactions: { ...statusOf(1).transactions, heuristics: 2 },
    guard: { fromMs: 0, beforeMs: 5 },
  })
  expect(worse(checkFleetAnswers([answerOf(2), leader, answerOf(3)], THREE))).toEqual([
    'warning heuristics',
    'warning guard',
  ])
})

test('answers of a removed node or another cluster are ignored', () => {
  const removed = answerOf(4, { removed: true, members: [], configured: [] })
  const foreign = answerOf(5, { cluster: 'other', configured: [] })
  expect(worse(checkFleetAnswers([...all(), removed, foreign], THREE))).toEqual([])
})

test('a participant without an instance is a warning, when the leader says so; others connect there first', () => {
  const participants = [
    { name: 'payments', instances: 0 },
    { name: 'tickets', instances: 2 },
  ]
  const [leader, follower, other] = all()
  const without = answerOf(1, { participants })
  expect(worse(checkFleetAnswers([without, follower!, other!], THREE))).toEqual(['warning noInstance'])
  expect(worse(checkFleetAnswers([leader!, answerOf(2, { participants }), other!], THREE))).toEqual([])
})

test('a branch that was ended by hand against its decision waits for an operator', () => {
  const transactions = { ...statusOf(1).transactions, settlements: 1 }
  expect(worse(checkFleetAnswers(all({ transactions }), THREE))).toEqual(['warning settlements'])
})

test('decisions that a participant does not acknowledge are a warning from a minute on, in an unknown database an error', () => {
  const late = (oldestMs: number) =>
    all({ participants: [{ name: 'stock', instances: 1, late: { count: 2, oldestMs } }] })
  expect(worse(checkFleetAnswers(late(59_000), THREE))).toEqual([])
  const findings = checkFleetAnswers(late(90_000), THREE)
  expect(worse(findings)).toEqual(['warning notAcknowledged'])
  expect(findings.at(-1)?.message).toMatch(/^stock has not acknowledged 2 decisions, the oldest for 90 s/)
  const unconfigured = [{ name: 'cars', branches: 1 }]
  expect(worse(checkFleetAnswers(all({ unconfigured }), THREE))).toEqual(['error resourceUnknown'])
})

test('a member that can not lead is named with what is wrong, by the word of the leader', () => {
  const trouble = (kind: 'unreachable' | 'diskFull') => [
    { kind, state: '', message: `has a trouble: ${kind}`, advice: 'Mend it.' },
  ]
  const [one, two, three] = voters(1, 2, 3)
  const members = [one!, { ...two!, problems: trouble('diskFull') }, { ...three!, problems: trouble('unreachable') }]
  const findings = checkFleetAnswers([answerOf(1, { members }), answerOf(2), answerOf(3)], THREE)
  expect(worse(findings)).toEqual(['warning unfitToLead', 'error memberUnreachable'])
  expect(findings.map(({ message }) => message)).toContain('Node 3 has a trouble: unreachable.')
})

test('the last health report of a member that has died does not count', () => {
  const problems = [{ kind: 'unreachable', state: '', message: 'runs, but can’t be reached', advice: '' } as const]
  const [one, two, three] = voters(1, 2, 3)
  const members = [one!, two!, { ...three!, alive: false, problems }]
  expect(worse(checkFleetAnswers([answerOf(1, { members }), answerOf(2)], THREE))).toEqual(['warning votersMissing'])
})

test('of two coordinators that say they lead, the one with the higher term does', () => {
  const findings = checkFleetAnswers([answerOf(1), answerOf(2, { serving: true, term: 5 }), answerOf(3)], THREE)
  expect(findings.map(({ message }) => message)).toContain('Node 2 is the leader, term 5.')
})
