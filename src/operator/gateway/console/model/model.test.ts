import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { Txid } from '../../../../base/index.ts'
import type {
  InDoubtAnswer,
  InDoubtBranch,
  InDoubtResource,
  NodeStatus,
} from '../../../../coordinator/admin-api/index.ts'
import { renderPage } from '../render.tsx'
import type { FleetObservation } from '../sources/fleet-observer.ts'
import { branchCard, type Forcing } from './branch-card.ts'
import { fleetFindings } from './fleet-findings.ts'
import { fleetSummary, fleetView, inDoubtView, overridesView, transactionView } from './fleet-pages.ts'
import { formatDuration } from './format.ts'
import { obstacleOf } from './obstacle.ts'
import type { View } from './pages.ts'
import { nodeRows } from './rows.ts'
import { sequenceOf } from './sequence.ts'

const TXID = '01a1ff9d-b5a2-7a6e-8dc3-a0e3d0eb4c45' as Txid
const AT_MS = 1_700_000_000_000
const FRAME = {
  subject: 'trips',
  release: '1',
  hasFleet: true,
  node: 1,
  caller: 'anna',
  mayOperate: true,
  maySignOut: false,
}

const html = (view: View): string => renderPage({ frame: FRAME, view }, './', AT_MS).split('<script')[0]!

function branch(given: Partial<InDoubtBranch> = {}): InDoubtBranch {
  return {
    txid: TXID,
    branch: 0,
    resource: 'flights',
    ageMs: 10_000,
    ageIsBound: false,
    decision: { kind: 'committed' },
    guarded: false,
    endedBy: 'coordinators',
    isListed: true,
    sessions: [],
    sessionCount: 0,
    tables: [],
    tableCount: 0,
    ...given,
  } as unknown as InDoubtBranch
}

/** A fleet of three: node 1 leads, unless it is among the dead. */
function fleet(dead: readonly number[], inDoubt: Partial<InDoubtAnswer> = {}): FleetObservation {
  const members = [1, 2, 3].map((node) => ({ node, role: 'voter', address: `${node}:1`, connected: true, lag: 0 }))
  const coordinators = members.map(({ node, address }) => {
    if (dead.includes(node)) return { node, address, status: undefined, error: 'it does not answer' }
    const log = { bytesOnDisk: 0, spaceLow: false }
    const status = { node, members, log, serving: node === 1 && dead.length < 2, term: 1 } as unknown as NodeStatus
    return { node, address, status, error: undefined }
  })
  const answer = {
    branches: [],
    branchCount: 0,
    resources: [],
    guard: null,
    current: true,
    ...inDoubt,
  } as unknown as InDoubtAnswer
  return { atMs: AT_MS, coordinators, inDoubt: answer, approvals: [] }
}

const lines = (seen: FleetObservation): readonly string[] =>
  fleetFindings(seen).map(({ level, text }) => `${level}: ${text}`)

test('the verdict says what is wrong, the worst first', () => {
  expect(lines(fleet([]))).toEqual([])
  expect(lines(fleet([3]))).toEqual(['warn: Node 3 does not answer. The next loss stops all decisions.'])
  expect(lines(fleet([2, 3]))[0]).toMatch(/^bad: There is no leader, .* Nodes 2 and 3 do not answer\.$/)

  const young = branch({ ageMs: 300 })
  expect(lines(fleet([], { branches: [young] })), 'normal under load').toEqual([])
  const blocking = branch({ sessionCount: 5, resource: 'hotels' })
  expect(lines(fleet([3], { branches: [young, branch(), branch(), blocking] }))).toEqual([
    'bad: hotels: 1 branch in doubt, blocking 5 sessions.',
    'warn: Node 3 does not answer. The next loss stops all decisions.',
    'warn: flights: 2 branches in doubt.',
  ])
  const full = { name: 'flights', slots: { max: 10, used: 9 } } as unknown as InDoubtResource
  expect(lines(fleet([], { resources: [full] }))).toEqual([
    'warn: flights has 1 of 10 slots for prepared transactions left.',
  ])
})

test('the console calls ending a branch by hand safe only as the decision says, and while a leader tells it', () => {
  const sight = { atMs: AT_MS, isCurrent: true, showsSessions: true }
  const command = (given: Partial<InDoubtBranch>): string | undefined => {
    const { isSafe, command: found } = branchCard(branch(given), undefined, sight).byHand
    return isSafe ? found?.split(' ').at(-1) : undefined
  }
  expect(command({ decision: { kind: 'committed' } })).toBe('--commit')
  expect(command({ decision: { kind: 'aborted', reason: 'deadline', participant: undefined } })).toBe('--abort')
  expect(command({ decision: { kind: 'forgotten' } })).toBe('--abort')
  expect(command({ decision: { kind: 'unknown' } })).toBe('--abort')
  expect(command({ decision: { kind: 'preparing' } }), 'it may still commit').toBeUndefined()
  expect(command({ decision: { kind: 'unknown' }, guarded: true }), 'its commit may be lost').toBeUndefined()
  expect(command({ endedBy: 'participant' })).toBeUndefined()
  expect(command({ isListed: false })).toBeUndefined()

  const alone = fleet([2, 3], { branches: [branch()], current: false })
  const [card] = inDoubtView(alone, true).old
  expect(card?.byHand).toMatchObject({ isSafe: false, command: undefined })
})

test('each reason why a decided branch stays has its remedy, as in docs/operating/incidents.md', () => {
  const page = readFileSync(new URL('../../../../../docs/operating/incidents.md', import.meta.url), 'utf8')
  const table = page.split('### Why a decided branch stays')[1]!.split('\n\n')[1]!
  const signs = [...table.matchAll(/^\| (?:KIND )?`([^`]+)`/gm)].map(([, sign = '']) => sign.replace(' …', ''))
  expect(signs).toHaveLength(6)
  const remedies = signs.map((sign) => {
    const place = { kind: 'postgres', notes: [], ...(sign === 'unconfigured' ? { kind: sign } : { error: sign }) }
    return obstacleOf(place as unknown as InDoubtResource)?.remedy
  })
  expect(new Set(remedies).size, 'each has its own').toBe(6)
  expect(remedies).not.toContain(undefined)
})

test('an operator is offered both orders, the one that follows the decision first, with the words to type', () => {
  const sight = { atMs: AT_MS, isCurrent: true, showsSessions: true }
  const offered = (given: Partial<InDoubtBranch>, forcing: Forcing): readonly string[] =>
    branchCard(branch(given), undefined, sight, forcing).orders.map(({ words, mean }) => `${mean}: ${words}`)
  expect(offered({}, { commit: 'against', abort: 'asDecided' })).toEqual([
    'asDecided: abort flights',
    'againstDecision: commit flights against the decision',
  ])
  expect(offered({ guarded: true }, { commit: 'noDecision', abort: 'noDecision' })).toEqual([
    'withoutDecision: commit flights without the decision',
    'withoutDecision: abort flights without the decision',
  ])
  expect(offered({}, { commit: 'tooEarly', abort: 'tooEarly' })).toEqual([])
  expect(offered({ endedBy: 'participant' }, { commit: 'asDecided', abort: 'against' })).toEqual([])
})

test('branches that block most sessions come first, and young ones are set apart', () => {
  const branches = [branch({ branch: 1 }), branch({ branch: 2, sessionCount: 3 }), branch({ branch: 3, ageMs: 10 })]
  const seen = fleet([], { branches, branchCount: 9 })
  const page = inDoubtView(seen, true)
  expect(page.old.map((card) => card.branch)).toEqual([2, 1])
  expect(page.young.map((card) => card.branch)).toEqual([3])
  expect(page.more).toBe(6)
})

test('time spans have one unit', () => {
  expect([10, 1_999, 119_999, 420_000, 7_300_000, 200_000_000].map(formatDuration)).toEqual([
    '<1 s',
    '1 s',
    '119 s',
    '7 min',
    '2 h',
    '2 days',
  ])
})

test('no page says that a database that can’t be read blocks nothing, or has nothing prepared', () => {
  const resources = [{ name: 'flights', error: 'it is down', notes: [] }] as never
  const seen = fleet([], { branches: [branch({ isListed: false })], resources })
  expect(html(inDoubtView(seen, true))).not.toContain('No session now')
  expect(html(inDoubtView(seen, true)).match(/it is down/g), 'each error once').toHaveLength(1)
  expect(fleetSummary(seen, { samples: [], elections: [] }, null).places).toMatchObject([
    { state: 'unreadable', prepared: undefined },
  ])
})

test('a branch whose vote is missing has not ended', () => {
  const transaction = { branches: [{ branch: 0, participant: 'payments' }], heuristics: [] }
  const answer = { decision: { kind: 'preparing' }, transaction, prepared: [], ended: [], unseen: [], settlements: [] }
  const page = transactionView(TXID, answer as never, fleet([]), true)
  expect(page.branches[0]?.state).toBe('not prepared')
})

test('the sequence does not say how a branch ended, because that may have been against the decision', () => {
  const times = {
    requestedAtMs: AT_MS,
    decidedMs: 1,
    branches: [{ branch: 0, participant: 'flights', votedMs: 0, endedMs: 9 }],
  }
  const answer = { decision: { kind: 'committed' }, times, prepared: [], ended: [], unseen: [], settlements: [] }
  expect(html(transactionView(TXID, answer as never, fleet([]), true))).toContain(
    'voted with the request, acknowledged at 9 ms',
  )
})

test('no page says that nothing is in doubt when no coordinator told what is', () => {
  const seen = { ...fleet([]), inDoubt: undefined }
  expect(lines(seen)).toEqual([expect.stringMatching(/^warn: The leader did not report/)])
  expect(html(inDoubtView(seen, true))).not.toMatch(/Nothing is in doubt/)
})

test('the verdict tells an election from a lost majority', () => {
  expect(fleetFindings(fleet([1]))[0]?.advice).toMatch(/^The others are a majority/)
  expect(fleetFindings(fleet([1, 2]))[0]?.manual?.text).toBe('The majority is lost')
})

test('places whose branches are merely late share one finding', () => {
  const branches = ['flights', 'hotels', 'tickets'].map((resource) => branch({ resource }))
  expect(lines(fleet([], { branches }))).toEqual(['warn: flights, hotels and tickets: 3 branches in doubt.'])
})

test('an orphan is reported once', () => {
  expect(lines(fleet([], { branches: [branch({ orphan: true })] }))).toEqual([expect.stringContaining('1 orphaned')])
})

test('a node that is down is explained without repeating its address', () => {
  const error = 'a:1 does not answer (cannot connect to a:1: connect ECONNREFUSED a:1; is the process running there?)'
  const seen = { ...fleet([]), coordinators: [{ node: 1, address: 'a:1', status: undefined, error }] }
  expect(nodeRows(seen)[0]?.error).toBe('connection refused. Check that the process is running.')
  expect(fleetFindings({ ...seen, coordinators: [], error })[0]?.advice).toMatch(/^Cause: a:1 refuses connections/)
})

test('the verdict names a branch in doubt and its cause in one finding', () => {
  const resources = [{ name: 'flights', error: 'it is not available', notes: [] }] as never
  expect(fleetFindings(fleet([], { branches: [branch()], resources }))).toMatchObject([
    { text: 'flights: 1 branch in doubt.', advice: 'Cause: it is not available' },
  ])
})

test('without a leader the page of a transaction shows what this coordinator sees of it', () => {
  const seen = fleet([2, 3], { branches: [branch(), branch({ txid: 'another' as never })], current: false })
  const page = transactionView(TXID, new Error('no leader'), seen, true)
  expect(page).toMatchObject({ decision: 'committed', held: [{ where: 'flights', orders: [] }] })
})

test('a coordinator without a leader does not claim that no commit was requested', () => {
  const seen = fleet([2, 3], { branches: [branch({ decision: { kind: 'unknown' } })], current: false })
  expect(html(inDoubtView(seen, true))).not.toContain('no commit was requested')
})

test('the verdict tells a node that runs at a wrong address from one that has just died', () => {
  const seen = fleet([3])
  const third = seen.coordinators[0]!.status!.members[2]!
  Object.assign(third, {
    connected: false,
    alive: true,
    problems: [{ kind: 'unreachable', message: 'runs, but can’t be reached' }],
  })
  expect(lines(seen)).toEqual(['warn: Node 3 runs, but can’t be reached.'])
  Object.assign(third, { alive: false })
  expect(lines(seen)).toEqual(['warn: Node 3 does not answer. The next loss stops all decisions.'])
})

test('with a log in etcd, the coordinators are followers and need no majority', () => {
  const onEtcd = (dead: readonly number[], serving: boolean): FleetObservation => {
    const seen = fleet(dead)
    for (const { node, status } of seen.coordinators) {
      const members = status?.members.map((each) => ({ ...each, role: 'learner', lag: undefined }))
      Object.assign(status ?? {}, { log: { kind: 'etcd' }, role: 'follower', members, serving: serving && node === 1 })
    }
    return seen
  }
  expect(nodeRows(onEtcd([3], true)).map(({ role }) => role)).toEqual(['leader', 'follower', 'down'])
  expect(lines(onEtcd([3], true))).toEqual(['warn: Node 3 does not answer.'])
  expect(lines(onEtcd([2, 3], true))).toEqual(['warn: Nodes 2 and 3 do not answer. The next loss stops all decisions.'])
  for (const dead of [[], [2, 3]]) expect(fleetFindings(onEtcd(dead, false))[0]?.advice).toContain('check etcd')
})

test('the row of a node says that its disk is full', () => {
  const seen = fleet([])
  Object.assign(seen.coordinators[1]!.status!.log, { spaceLow: true })
  expect(nodeRows(seen).map(({ problem }) => problem)).toEqual([undefined, 'diskFull', undefined])
})

test('the advice about the guard depends on whether a guarded branch is left', () => {
  const guard = (inDoubt: Partial<InDoubtAnswer>): string => {
    const [finding] = fleetFindings(fleet([], { guard: {} as never, ...inDoubt }))
    return `${finding?.level}: ${finding?.advice}`
  }
  expect(guard({ branches: [branch({ guarded: true })] })).toMatch(/^bad: .*End the guarded branches/)
  expect(guard({ branches: [branch()], branchCount: 1 })).toMatch(/^warn: .*No guarded branch was found/)
  const resources = [{ name: 'flights', error: 'it is down', notes: [] }] as never
  for (const incomplete of [{ resources }, { current: false }, { branchCount: 201 }])
    expect(guard(incomplete)).toMatch(/^bad: .*If no database holds a guarded branch/)
})

test('the page of a guarded transaction without prepared branches says where to find its outcome', () => {
  const answer = { decision: { kind: 'unknown' }, guarded: true, prepared: [], ended: [], unseen: [], settlements: [] }
  const page = html(transactionView(TXID, answer as never, fleet([]), true))
  expect(page).toContain('No prepared branch was found')
  expect(page).toContain('#the-guard')
  expect(page).not.toContain('No sequence was recorded')
})

test('a heuristic outcome is reported once, by the name of its database, and on the page of its transaction too', () => {
  const branches = ['flights', 'hotels'].map((participant, at) => ({ branch: at, participant }))
  const heuristics = [
    { branch: 0, found: 'none' },
    { branch: 1, found: 'aborted' },
  ]
  const transaction = { txid: TXID, outcome: { kind: 'committed' }, branches, heuristics }
  const override = { txid: TXID, atMs: AT_MS, branch: 1, action: 'abort', found: 'aborted', standing: 'against' }
  const settlements = [{ ...override, by: 'anna', evidence: '' }]
  const expected = [
    'Branch 1 in hotels was rolled back against the decision. Overridden by anna.',
    'Branch 0 in flights ended in an unknown way. The decision was to commit.',
  ]
  const seen = fleet([], { attention: { transactions: [transaction], settlements } as never })
  expect(inDoubtView(seen, true).attention).toEqual([{ txid: TXID, lines: expected }])
  const answer = { decision: transaction.outcome, transaction, settlements, prepared: [], ended: [], unseen: [] }
  const page = html(transactionView(TXID, answer as never, seen, true))
  for (const words of [...expected, '/acknowledge']) expect(page).toContain(words)
})

test('a follower’s full disk is critical only if the nodes with space are no majority', () => {
  const findings = (full: readonly number[], dead: readonly number[] = []): readonly string[] => {
    const seen = fleet(dead)
    for (const node of full) Object.assign(seen.coordinators[node - 1]!.status!.log, { spaceLow: true })
    return lines(seen).filter((line) => line.includes('disk'))
  }
  expect(findings([3])).toEqual(['warn: The disk of node 3 is full. The other nodes still decide transactions.'])
  expect(findings([1])).toEqual(['bad: The disk of node 1 is full. The leader refuses new transactions.'])
  expect(findings([3], [2])).toEqual([expect.stringMatching(/^bad: The disk of node 3 is full\. Decisions stop/)])
  expect(findings([2, 3])).toEqual([
    expect.stringMatching(/^bad: The disks of nodes 2 and 3 are full\. Decisions stop/),
  ])
})

function withFullEtcd(seen: FleetObservation): FleetObservation {
  for (const { status } of seen.coordinators) Object.assign(status?.log ?? {}, { kind: 'etcd', spaceLow: true })
  return seen
}

test('while etcd is full, no page offers an override or claims that no commit was requested', () => {
  const prepared = [0, 1].map((at) => branch({ branch: at as never, decision: { kind: 'unknown' } }))
  const seen = withFullEtcd(fleet([], { branches: prepared, branchCount: 2 }))
  const forcing = { commit: 'against', abort: 'asDecided' }
  const answer = { decision: { kind: 'unknown' }, prepared, forcing, ended: [], unseen: [], settlements: [] }
  for (const view of [inDoubtView(seen, true), transactionView(TXID, answer as never, seen, true)]) {
    expect(html(view)).not.toMatch(/no commit was requested|has a record|Safe:|concordat settle|coordinators abort/)
    expect(html(view).match(/etcd has reached its quota/g), 'each error once').toHaveLength(1)
  }
  const decided = withFullEtcd(fleet([], { branches: [branch()] }))
  expect(inDoubtView(decided, true).old).toMatchObject([{ decision: 'committed', byHand: { command: undefined } }])
})

test('a full etcd is named as the reason why there is no leader, with its remedy', () => {
  const seen = withFullEtcd(fleet([1]))
  expect(fleetFindings(seen).filter(({ level }) => level === 'bad')).toMatchObject([
    { text: expect.stringMatching(/quota.*no leader can be elected/), advice: expect.stringContaining('defragment') },
  ])
  const page = html(fleetView(seen, { elections: [] }))
  expect(page).toContain('etcd is full')
  expect(page).not.toContain('Check that it is reachable')
})

test('branches of one transaction keep their order, whichever database answers first', () => {
  const prepared = [1, 0].map((at) => branch({ branch: at as never }))
  const answer = { decision: { kind: 'committed' }, prepared, ended: [], unseen: [], settlements: [] }
  const seen = fleet([], { branches: prepared })
  for (const cards of [inDoubtView(seen, true).old, transactionView(TXID, answer as never, seen, true).held])
    expect(cards.map((card) => card.branch)).toEqual([0, 1])
})

test('the time of the commit request is truncated like other times, so that no later event seems to precede it', () => {
  expect(sequenceOf({ requestedAtMs: AT_MS + 900, decidedMs: 1, branches: [] }).requestedAtMs).toBe(AT_MS)
})

const ACKNOWLEDGEMENT = { txid: TXID, atMs: AT_MS, branch: 1, action: 'acknowledge', evidence: '', acknowledged: true }
const OVERRIDE = { ...ACKNOWLEDGEMENT, action: 'abort', evidence: '{"resource":"hotels","ageMs":1}' }

test('the heading of a transaction keeps saying that a branch did not end as decided after that is acknowledged', () => {
  const pageOf = (settlements: readonly object[], times?: object): string => {
    // The log forgets the branches of a finished transaction.
    const transaction = { branches: [], heuristics: [] }
    const answer = {
      decision: { kind: 'committed' },
      transaction,
      settlements,
      times,
      prepared: [],
      ended: [],
      unseen: [],
    }
    return html(transactionView(TXID, answer as never, fleet([]), true))
  }
  const heading = (page: string): string | undefined => /<h1.*?<\/h1>/.exec(page)?.[0].replace(/<.*?>/g, '')
  const rolledBack = { ...ACKNOWLEDGEMENT, found: 'aborted' }
  const unclear = { ...ACKNOWLEDGEMENT, found: 'none' }
  const named = 'Committed, but a branch in hotels ended against the decision (acknowledged)'
  expect(heading(pageOf([rolledBack]))).toBe('Committed, but a branch ended against the decision (acknowledged)')
  expect(heading(pageOf([unclear]))).toBe('Committed, but a branch ended in an unknown way (acknowledged)')
  expect(heading(pageOf([{ ...OVERRIDE, found: 'aborted', standing: 'against' }, rolledBack]))).toBe(named)
  const late = { ...OVERRIDE, action: 'commit', found: 'committed', standing: 'asDecided' }
  expect(heading(pageOf([late, unclear])), 'its result arrived after the acknowledgement').toBe('Committed')

  const timed = pageOf([rolledBack], { requestedAtMs: AT_MS, branches: [{ branch: 1, participant: 'hotels' }] })
  expect(heading(timed)).toBe(named)
  expect(timed).toContain('Acknowledged that branch 1 in hotels was rolled back')
})

test('an acknowledgement names the database that an override of the same transaction recorded', () => {
  const rolledBack = { ...ACKNOWLEDGEMENT, found: 'aborted' }
  const evidence = '{"resource":"hotels","ageMs":1,"branches":[{"branch":0,"kind":"local","participant":"flights"}]}'
  const others = [rolledBack, { ...rolledBack, branch: 0 }, { ...rolledBack, txid: 'another' }]
  const settlements = [{ ...OVERRIDE, evidence, found: 'aborted', standing: 'against' }, ...others]
  expect(overridesView({ settlements } as never).entries.map(({ text }) => text)).toEqual([
    'Branch 1 in hotels was rolled back against the decision',
    'Acknowledged that branch 1 in hotels was rolled back',
    'Acknowledged that branch 0 in flights was rolled back',
    'Acknowledged that branch 1 was rolled back',
  ])
})

test('the page of a finished transaction names the participant of a heuristic outcome from the leader’s times', () => {
  const transaction = { branches: [], heuristics: [{ branch: 1, found: 'aborted' }] }
  const times = { requestedAtMs: AT_MS, branches: [{ branch: 1, participant: 'hotels' }] }
  const answer = {
    decision: { kind: 'committed' },
    transaction,
    times,
    settlements: [],
    prepared: [],
    ended: [],
    unseen: [],
  }
  expect(transactionView(TXID, answer as never, fleet([]), true).attention).toEqual([
    'Branch 1 in hotels was rolled back.',
  ])
})
