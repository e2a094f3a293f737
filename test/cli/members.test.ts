// @module-tag slow
import { expect, test } from 'vitest'
import type { LeaderQuestions } from '../../src/coordinator/admin-api/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { asCluster, BOTH, newTxid } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { type CommandEnd, concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

type Members = LeaderQuestions['members.list']['answer']

const clusterId = asCluster('test')

/** A fleet of three, and nodes that may be added to it. */
async function startThree(guests: number, { isSteady = false } = {}): Promise<Fleet> {
  const fleet = await Fleet.prepare({ size: 3 + guests, isSteady })
  const members = [1, 2, 3].map((id) => ({ id, address: fleet.addressOf(id) }))
  for (const id of fleet.ids) {
    const join = id > 3
    fleet.rewrite(id, join ? { members, join, listen: fleet.addressOf(id) } : { members })
  }
  for (const { id } of members) fleet.start(id)
  if (isSteady) await fleet.steadyLeader()
  await allAreThere(fleet)
  return fleet
}

/** A leader refuses changes while it has not heard of enough others. */
async function allAreThere(fleet: Fleet): Promise<void> {
  await until('all members are there', async () => {
    const leader = await fleet.leader()
    return leader.members.every(({ connected, lag }) => connected && lag === 0)
  })
}

async function ask(fleet: Fleet, ...args: readonly string[]): Promise<CommandEnd> {
  return await concordat([...args, '--coordinators', fleet.running.map((id) => fleet.addressOf(id)).join(',')])
}

async function done(fleet: Fleet, ...args: readonly string[]): Promise<Members> {
  const { code, stdout, stderr } = await ask(fleet, ...args, '--json')
  expect({ code, stderr }, args.join(' ')).toEqual({ code: 0, stderr: '' })
  return JSON.parse(stdout)
}

const rolesOf = ({ members }: Members) => Object.fromEntries(members.map(({ nodeId, role }) => [nodeId, role]))

async function decide(fleet: Fleet): Promise<void> {
  const reply = await fleet.port().commit({ clusterId, txid: newTxid(), timeoutMs: 10_000, branches: BOTH })
  expect(reply).toMatchObject({ outcome: { kind: 'committed' } })
}

test('a node is added, catches up, votes, and another one is removed for good', async () => {
  const fleet = await startThree(1, { isSteady: true })
  await decide(fleet)
  fleet.start(4)
  await until('it runs', async () => (await fleet.status(4)) !== undefined)
  expect((await fleet.status(4))?.members, 'it has no members yet').toEqual([])
  expect(rolesOf(await done(fleet, 'members', 'add', `4=${fleet.addressOf(4)}`))).toMatchObject({ 4: 'learner' })
  expect(rolesOf(await done(fleet, 'members', 'promote', '4'))).toMatchObject({ 4: 'voter' })
  // Said twice, it is still done.
  expect(rolesOf(await done(fleet, 'members', 'promote', '4'))).toMatchObject({ 4: 'voter' })
  const { node: leader } = await fleet.leader()
  const victim = [1, 2, 3].find((id) => id !== leader)!
  expect(await done(fleet, 'members', 'remove', String(victim))).toMatchObject({ retired: [victim] })
  await until('it knows that it was removed', async () => (await fleet.status(victim))?.removed === true)
  await decide(fleet)

  const human = await ask(fleet, 'members', 'list')
  expect(human).toMatchObject({ code: 0, stderr: '' })
  expect(human.stdout).toMatch(/^NODE +ROLE +ADDRESS +STATE +MATCH +LAG\n/)
  expect(human.stdout).toMatch(/\d +voter, leader +127/)
  expect(human.stdout).toContain(`Removed nodes, whose ids can't be used again: ${victim}`)
  const again = await ask(fleet, 'members', 'add', `${victim}=${fleet.addressOf(victim)}`)
  expect(again.code).toBe(1)
  expect(again.stderr).toMatch(/an id that was removed is never used again/)
})

test('the address of another member is refused, and the id stays free', async () => {
  const fleet = await startThree(1, { isSteady: true })
  const taken = await ask(fleet, 'members', 'add', `4=${fleet.addressOf(2)}`)
  expect(taken.code).toBe(1)
  expect(taken.stderr).toMatch(/is the address of member 2\..*\[ADMIN_REFUSED: MEMBERS_ADDRESS_TAKEN\]/)
  expect(await done(fleet, 'members', 'list')).toMatchObject({ retired: [] })
  fleet.start(4)
  expect(rolesOf(await done(fleet, 'members', 'add', `4=${fleet.addressOf(4)}`))).toMatchObject({ 4: 'learner' })
  const learner = await ask(fleet, 'transfer', '4')
  expect(learner.stderr).toMatch(/node 4 can't lead because it is not a voter: it is a learner; promote it first/)
})

test('a learner whose address leads nowhere gets no vote, and the refusal says so', async () => {
  const fleet = await Fleet.start({ size: 1 })
  const [port] = await freePorts(1)
  await done(fleet, 'members', 'add', `9=127.0.0.1:${port}`)
  const refused = await ask(fleet, 'members', 'promote', '9')
  expect(refused.code).toBe(3)
  expect(refused.stderr).toMatch(
    /cannot connect to the new voter at its address.*Start the node, or correct the address/,
  )
  expect(refused.stderr).toContain(`cannot connect to 127.0.0.1:${port}`)
})

test('a change that would leave too few living voters is refused; --force needs a reason, which is kept', async () => {
  const fleet = await startThree(0)
  const { node: leader } = await fleet.leader()
  const [victim, other] = fleet.ids.filter((id) => id !== leader) as [number, number]
  await fleet.kill(victim)
  await until('it is known to be dead', async () => {
    const { members } = await done(fleet, 'members', 'list')
    return members.find(({ nodeId }) => nodeId === victim)?.alive === false
  })
  const refused = await ask(fleet, 'members', 'demote', String(other))
  expect(refused.code).toBe(1)
  expect(refused.stderr).toMatch(/too few of the resulting voters are alive.*force the change with a reason/)
  const unreasoned = await ask(fleet, 'members', 'demote', String(other), '--force')
  expect(unreasoned.code).toBe(2)
  expect(unreasoned.stderr).toMatch(/--force needs a reason/)
  await done(fleet, 'members', 'add', '9=127.0.0.1:9', '--force', '--reason', 'fire drill 7')
  expect((await ask(fleet, 'members', 'list')).stdout).toMatch(/was forced: fire drill 7/)
})

test('five nodes lose two for good and are five again, with the command line alone', async () => {
  const fleet = await Fleet.prepare({ size: 7 })
  const members = [1, 2, 3, 4, 5].map((id) => ({ id, address: fleet.addressOf(id) }))
  for (const id of fleet.ids) {
    const join = id > 5
    fleet.rewrite(id, join ? { members, join, listen: fleet.addressOf(id) } : { members })
    if (!join) fleet.start(id)
  }
  await allAreThere(fleet)
  await decide(fleet)
  await fleet.kill(1, 2)
  for (const [dead, fresh] of [
    [1, 6],
    [2, 7],
  ] as const) {
    fleet.start(fresh)
    await done(fleet, 'members', 'add', `${fresh}=${fleet.addressOf(fresh)}`)
    await done(fleet, 'members', 'promote', String(fresh), '--replacing', String(dead))
  }
  expect(rolesOf(await done(fleet, 'members', 'list'))).toEqual({
    3: 'voter',
    4: 'voter',
    5: 'voter',
    6: 'voter',
    7: 'voter',
  })
  // As good as before: two more may go.
  await fleet.kill(3, 4)
  await decide(fleet)
})

test('transfer makes another coordinator lead, the one that is named or the one that is furthest', async () => {
  const fleet = await startThree(0, { isSteady: true })
  const { node: leader } = await fleet.leader()
  // Not the first one, which would not be steady.
  const to = fleet.ids.findLast((id) => id !== leader)!
  const moved = await ask(fleet, 'transfer', String(to))
  expect(moved).toEqual({ code: 0, stdout: `Node ${to} is now the leader.\n`, stderr: '' })
  expect(await fleet.leader()).toMatchObject({ node: to })
  const stranger = await ask(fleet, 'transfer', '77')
  expect(stranger.code).toBe(1)
  expect(stranger.stderr).toMatch(
    /node 77 can't lead because it is not a voter: it is not a member.*\[ADMIN_REFUSED: MEMBERS_UNKNOWN_MEMBER\]/,
  )
  const same = await ask(fleet, 'transfer', String(to))
  expect(same).toEqual({ code: 0, stdout: `Node ${to} is already the leader.\n`, stderr: '' })
  const { code, stdout } = await ask(fleet, 'transfer', '--json')
  expect(code).toBe(0)
  const { leader: present } = JSON.parse(stdout)
  expect(present).not.toBe(to)
  const dead = fleet.ids.find((id) => id !== present)!
  await fleet.kill(dead)
  await until('it is known to be dead', async () => {
    const { members } = await done(fleet, 'members', 'list')
    return members.find(({ nodeId }) => nodeId === dead)?.alive === false
  })
  expect((await ask(fleet, 'transfer', String(dead))).stderr).toMatch(/TRANSFER_FAILED/)
})

test('without a leader, list says what was heard last, and that it may be out of date', async () => {
  const fleet = await startThree(0)
  const { node: leader } = await fleet.leader()
  await fleet.kill(...fleet.ids.filter((id) => id !== leader))
  await until('it has noticed', async () => (await fleet.status(leader))?.serving === false)
  const { code, stdout, stderr } = await ask(fleet, 'members', 'list')
  expect(code).toBe(1)
  expect(stdout).toMatch(/^NODE +ROLE/)
  expect(stderr).toMatch(/No leader answers.*out of date/)
})

test('the list of members does not say that a killed node runs', async () => {
  const fleet = await startThree(0)
  const { node: leader } = await fleet.leader()
  const victim = (leader % 3) + 1
  const member = async () => (await fleet.leader()).members.find(({ node }) => node === victim)
  // Members report their health once a second, and the leader keeps the last report for five.
  await until('it has reported', async () => {
    const statuses = await Promise.all(fleet.ids.map((id) => fleet.status(id)))
    return statuses.every((status) => status !== undefined && status.uptimeMs > 2_500)
  })
  await fleet.kill(victim)
  await until('its last report meets those of the others', async () => (await member())?.problems?.length === 1)
  const { stdout } = await ask(fleet, 'members', 'list')
  expect(stdout).toContain(`Node ${victim} does not answer`)
  expect(stdout).not.toContain('runs, but')
})
