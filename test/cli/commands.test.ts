// @module-tag slow
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parseTxid } from '../../src/base/index.ts'
import type { NodeStatus } from '../../src/coordinator/admin-api/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { asCluster, BOTH, newTxid, votedBranch } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { type CommandEnd, concordat, LONG_TIMEOUT } from '../support/program.support.ts'
import { pause, until } from '../support/waiting.support.ts'

const clusterId = asCluster('test')
/** What a terminal takes for colours and the like. */
const ESCAPE = String.fromCharCode(27)

async function ask(fleet: Fleet, ...args: readonly string[]): Promise<CommandEnd> {
  const patience = args.includes('--timeout') ? [] : LONG_TIMEOUT
  const end = await concordat([...args, ...patience, '--coordinators', fleet.addresses.join(',')])
  expect(end.stdout + end.stderr, 'no colours without a terminal').not.toContain(ESCAPE)
  return end
}

/** The one line of JSON that machines read, and nothing else. */
function json(end: CommandEnd): unknown {
  expect(end.stdout.trimEnd().split('\n')).toHaveLength(1)
  return JSON.parse(end.stdout)
}

/** What went wrong, from the last line. */
function jsonError(stdout: string): unknown {
  return JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '').error
}

test('status shows every coordinator side by side, those that do not answer too', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  const { node: leader } = await fleet.leader()
  const port = fleet.port()
  expect(await port.commit({ clusterId, txid: newTxid(), timeoutMs: 60_000, branches: BOTH })).toMatchObject({
    outcome: { kind: 'committed' },
  })
  const human = await ask(fleet, 'status')
  expect(human).toMatchObject({ code: 0, stderr: '' })
  const lines = human.stdout.split('\n')
  expect(lines[0]).toMatch(/^NODE +ADDRESS +ROLE +TERM +COMMIT +APPLIED +LAG +LOG +MEMORY +UP$/)
  for (const id of fleet.ids) {
    const role = id === leader ? 'leader' : 'follower'
    expect(lines[id]).toMatch(
      new RegExp(`^${id} +${fleet.addressOf(id)} +${role} +\\d+ +\\d+ +\\d+ +\\d+ +\\d+.* [kM]B`),
    )
  }
  expect(human.stdout).toMatch(/open: 0 waiting for votes, 1 decided but not acknowledged by every branch/)
  expect(human.stdout).toMatch(/1 committed, 0 aborted/)
  expect(human.stdout, 'what is open is not settled').toMatch(/No databases are configured on the leader/)

  const victim = fleet.ids.find((id) => id !== leader)!
  await fleet.kill(victim)
  const partly = await ask(fleet, 'status', '--json')
  expect(partly.code).toBe(0)
  const answers = json(partly) as { address: string; status?: NodeStatus; error?: string }[]
  expect(answers.map(({ address }) => address)).toEqual(fleet.addresses)
  expect(answers[victim - 1]?.error).toMatch(/does not answer .*ECONNREFUSED/)
  expect(answers[leader - 1]?.status).toMatchObject({
    cluster: 'test',
    node: leader,
    role: 'leader',
    serving: true,
    transactions: { preparing: 0, decided: 1, committed: 1, aborted: 0, heuristics: 0 },
    resources: [],
  })
  await until('the leader has noticed', async () => {
    const members = (await fleet.status(leader))?.members ?? []
    return members.find(({ node }) => node === victim)?.connected === false
  })
})

test('status of followers alone names the leader, and does not say that there is none', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  const { node: leader } = await fleet.leader()
  const followers = fleet.ids.filter((id) => id !== leader).map((id) => fleet.addressOf(id))
  for (const asked of [followers.slice(0, 1), followers]) {
    const { code, stdout } = await concordat(['status', ...LONG_TIMEOUT, '--coordinators', asked.join(',')])
    expect(code).toBe(0)
    expect(stdout).toContain(`Node ${leader} (${fleet.addressOf(leader)}) is the leader, but it was not asked`)
    expect(stdout).not.toMatch(/nothing can be decided/)
  }
})

test('a coordinator without databases says once at its start that what is in doubt is not settled', async () => {
  const fleet = await Fleet.start({ size: 1 })
  const lines = fleet.logOf(1).split('\n')
  expect(lines.filter((line) => line.includes('no databases are configured (resources)'))).toHaveLength(1)
})

test('outcome tells what became of a transaction; --settle decides an unknown one', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  const port = fleet.port()
  const [committed, aborted, unknown] = [newTxid(), newTxid(), newTxid()]
  await port.commit({ clusterId, txid: committed, timeoutMs: 60_000, branches: BOTH })
  await port.abort({ clusterId, txid: aborted, participant: 'flights', branches: BOTH }, 60_000)

  expect(await ask(fleet, 'outcome', committed)).toEqual({ code: 0, stdout: `${committed}: committed\n`, stderr: '' })
  expect(json(await ask(fleet, 'outcome', committed, '--json'))).toEqual({ txid: committed, kind: 'committed' })
  const gid = `cdt_test_${committed}_1`
  expect((await ask(fleet, 'outcome', gid)).stdout).toBe(`${committed}: committed\n`)

  expect((await ask(fleet, 'outcome', aborted)).stdout).toBe(`${aborted}: aborted (requested by flights)\n`)
  const asJson = json(await ask(fleet, 'outcome', aborted, '--json'))
  expect(asJson).toEqual({ txid: aborted, kind: 'aborted', reason: 'requested', participant: 'flights' })

  const unheard = await ask(fleet, 'outcome', unknown)
  expect(unheard.code).toBe(1)
  expect(unheard.stdout).toMatch(/unknown\. No coordinator has a record of it.*--settle aborts it for good/)
  expect(await fleet.outcome(unknown), 'asking changes nothing').toEqual({ kind: 'unknown' })
  const settled = await ask(fleet, 'outcome', unknown, '--settle')
  expect(settled).toEqual({ code: 0, stdout: `${unknown}: aborted (presumed)\n`, stderr: '' })
  expect(await port.commit({ clusterId, txid: unknown, timeoutMs: 60_000, branches: BOTH })).toMatchObject({
    outcome: { kind: 'aborted', reason: 'presumed' },
  })
})

test('list shows what is open and hides what is done; --state and --limit choose', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  const port = fleet.port()
  expect(await ask(fleet, 'list')).toEqual({ code: 0, stdout: 'No such transactions.\n', stderr: '' })
  const [first, second, done] = [newTxid(), newTxid(), newTxid()]
  const branches = [votedBranch(0, 'flights'), votedBranch(1, 'hotels')]
  for (const txid of [first, second, done]) await port.commit({ clusterId, txid, timeoutMs: 60_000, branches })
  port.ack(
    done,
    branches.map(({ branch }) => branch),
  )
  await until('the third is done', async () => (await fleet.leader()).transactions.finished === 1)

  const human = await ask(fleet, 'list')
  expect(human.code).toBe(0)
  const [head, ...rows] = human.stdout.trimEnd().split('\n')
  expect(head).toMatch(/^TXID +STATE +BRANCHES +NOTE$/)
  expect(rows).toEqual([first, second].map((txid) => `${txid}  committed  0:flights 1:hotels`))

  const machine = json(await ask(fleet, 'list', '--json')) as { txid: string; state: string }[]
  expect(machine.map(({ txid, state }) => [parseTxid(txid), state])).toEqual([
    [first, 'committed'],
    [second, 'committed'],
  ])
  expect(json(await ask(fleet, 'list', '--json', '--limit', '1'))).toHaveLength(1)
  expect((await ask(fleet, 'list', '--state', 'aborted')).stdout).toBe('No such transactions.\n')
  expect((await ask(fleet, 'list', '--state', 'heuristic')).stdout).toBe('No such transactions.\n')
})

test('outcome, list and guard wait for an election', async () => {
  const fleet = await Fleet.prepare()
  fleet.start(1)
  await until('the first one answers', () => fleet.status(1))
  const commands = [['outcome', newTxid()], ['list'], ['guard']]
  const ends = commands.map((command) => fleet.operator(...command, '--timeout', '240000'))
  // Alone it has no majority. The commands must not give up meanwhile.
  expect(await Promise.race([...ends, pause(2_000)])).toBeUndefined()
  fleet.start(2)
  expect((await Promise.all(ends)).map(({ stderr }) => stderr)).toEqual(['', '', ''])
})

test('the coordinators may come from the environment, and any one of them leads to the leader', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  const txid = newTxid()
  await fleet.port().commit({ clusterId, txid, timeoutMs: 60_000, branches: BOTH })
  const env = { CONCORDAT_COORDINATORS: fleet.addresses.toReversed().join(' , ') }
  expect((await concordat(['outcome', txid], { env })).stdout).toBe(`${txid}: committed\n`)
})

test('in-doubt and settle take a --timeout of minutes, although a leader waits for one at most', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  for (const command of [['in-doubt'], ['settle', newTxid()]]) {
    const end = await ask(fleet, ...command, '--timeout', '300000', '--json')
    expect(json(end)).toMatchObject({ cluster: clusterId })
  }
})

test('without any coordinator every command ends with 3, and says which addresses it asked', async () => {
  const [port] = await freePorts(1)
  const silent = ['--coordinators', `127.0.0.1:${port}`]
  const status = await concordat(['status', ...silent])
  expect(status.code).toBe(3)
  expect(status.stdout).toMatch(/There is no leader, so nothing can be decided now/)
  const statusJson = await concordat(['status', '--json', ...silent])
  expect(statusJson.code).toBe(3)
  expect(json(statusJson)).toMatchObject([
    { address: `127.0.0.1:${port}`, error: expect.stringMatching(/ECONNREFUSED/) },
  ])
  for (const args of [['list'], ['list', '--json'], ['outcome', newTxid()], ['outcome', newTxid(), '--json']]) {
    const { code, stdout, stderr } = await concordat([...args, ...silent])
    expect(code, args.join(' ')).toBe(3)
    if (args.includes('--json')) expect(jsonError(stdout)).toMatchObject({ code: 'COORDINATOR_UNREACHABLE' })
    else expect(stdout).toBe('')
    expect(stderr).toMatch(/no leader answered\. Check that a majority.*\[COORDINATOR_UNREACHABLE\]/s)
    expect(stderr).toContain(`127.0.0.1:${port}`)
  }
})

test('a minority tells what was decided, which is final, and never that something is unknown, which may be stale', async () => {
  const fleet = await Fleet.start()
  const decided = newTxid()
  await fleet.port().commit({ clusterId, txid: decided, timeoutMs: 60_000, branches: BOTH })
  const { node } = await fleet.leader()
  await fleet.kill(...fleet.ids.filter((id) => id !== node))
  const patience = ['--timeout', '1500']
  // It may not know yet that it is alone.
  for (const args of [['outcome', newTxid()], ['outcome', newTxid(), '--settle'], ['list']]) {
    const { code, stdout } = await ask(fleet, ...args, ...patience)
    expect(code, args.join(' ')).toBe(3)
    expect(stdout).toBe('')
  }
  await until('it has noticed', async () => (await fleet.status(node))?.serving === false)
  expect((await ask(fleet, 'outcome', decided, ...patience)).code).toBe(3)
  const status = await ask(fleet, 'status')
  expect(status.code, 'one coordinator did answer').toBe(0)
  expect(status.stdout).toMatch(/nothing can be decided now. Branches in doubt keep their locks until a majority/)
})

test('a wrong call ends with 2 and a hint', async () => {
  const [port] = await freePorts(1)
  const calls: readonly (readonly [readonly string[], RegExp])[] = [
    [['frobnicate'], /unknown command 'frobnicate'/],
    [['list', '--state', 'lost'], /Allowed choices are open, preparing, committed, aborted, heuristic/],
    [['outcome'], /missing required argument 'txid'/],
    [['status', '--coordinators', 'nowhere'], /"nowhere" is not an address; write host:port/],
    [['list', '--limit', 'many', '--coordinators', `127.0.0.1:${port}`], /limit.*(number|many)/],
    [['list', '--timeout', 'soon', '--coordinators', `127.0.0.1:${port}`], /timeout.*(number|soon)/],
  ]
  for (const [args, words] of calls) {
    const { code, stderr } = await concordat(args)
    expect(stderr, args.join(' ')).toMatch(words)
    expect(code, args.join(' ')).toBe(2)
  }
})

test('a path that leads nowhere has a code, an advice and no stack', async () => {
  const fleet = await Fleet.start({ size: 1 })
  const nowhere = join(fleet.directory, 'nowhere')
  const file = join(fleet.directory, 'file')
  writeFileSync(file, 'a text')
  const restore = ['--node', '9', '--address', '127.0.0.1:1']
  for (const [path, ...args] of [
    [nowhere, 'recover', '--data', nowhere],
    [file, 'recover', '--data', file],
    [nowhere, 'backup', 'verify', nowhere],
    [fleet.directory, 'backup', 'verify', fleet.directory],
    [nowhere, 'restore', '--from', nowhere, '--data', join(nowhere, '9'), ...restore],
    [join(nowhere, 'x'), 'backup', join(nowhere, 'x'), '--coordinators', fleet.addressOf(1)],
  ] as const) {
    const { code, stdout, stderr } = await concordat([...args, ...(args.includes('--coordinators') ? [] : ['--json'])])
    expect(code, args.join(' ')).toBe(2)
    expect(stderr).toContain(`${path} can't be `)
    expect(stderr).toMatch(/Nothing was changed\. Check the path and its permissions\. \[PATH_UNUSABLE\]\n$/)
    expect(stderr).not.toMatch(/^ +at /m)
    if (args.includes('--coordinators')) expect(stdout).toBe('')
    else expect(jsonError(stdout)).toMatchObject({ code: 'PATH_UNUSABLE', retryable: false })
  }
  const backup = join(fleet.directory, 'a.backup')
  expect(await concordat(['backup', backup, '--coordinators', fleet.addressOf(1)])).toMatchObject({ code: 0 })
  const intoFile = await concordat(['restore', '--from', backup, '--data', file, ...restore])
  expect(intoFile).toMatchObject({ code: 2, stderr: expect.stringContaining('[PATH_UNUSABLE]') })
})

test('with --json an error is the last line of stdout as well', async () => {
  const fleet = await Fleet.start({ size: 1 })
  await fleet.leader()
  const refused = await ask(fleet, 'members', 'remove', '7', '--json')
  expect(refused.code).toBe(1)
  expect(jsonError(refused.stdout)).toEqual({
    code: 'ADMIN_REFUSED',
    refusal: 'MEMBERS_UNKNOWN_MEMBER',
    message: expect.stringContaining('it is not a member'),
    retryable: false,
  })
  const wrong = await ask(fleet, 'list', '--state', 'lost', '--json')
  expect(wrong.code).toBe(2)
  expect(jsonError(wrong.stdout)).toMatchObject({ code: 'CALL_INVALID', message: expect.stringContaining('lost') })
  const help = await concordat(['list', '--help', '--json'])
  expect(help.stdout).not.toContain('"error"')
})

test('guard lift without a reason is refused in words', async () => {
  const { code, stderr } = await concordat(['guard', 'lift', '--reason', ' '])
  expect(code).toBe(2)
  expect(stderr).toMatch(/needs a reason.*\[REASON_MISSING\]/)
})

test('help and version go to stdout and end with 0', async () => {
  const help = await concordat(['--help'])
  expect(help).toMatchObject({ code: 0, stderr: '' })
  for (const command of ['serve', 'status', 'outcome', 'list', 'in-doubt', 'doctor', 'demo'])
    expect(help.stdout).toContain(command)
  const version = await concordat(['--version'])
  expect(version).toMatchObject({ code: 0, stdout: expect.stringMatching(/^\d+\.\d+\.\d+\n$/) })
})
