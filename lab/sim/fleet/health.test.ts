import { beforeEach, expect, test } from 'vitest'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { Process } from '../kernel/process.ts'
import { SimWorld } from '../kernel/world.ts'
import { SimFleet } from './fleet.ts'
import type { SimNode } from './node.ts'

/** Long enough for the members to notice a problem, to wait whether it passes, and to transfer the leadership. */
const NOTICED_MS = 15_000

let world: SimWorld
let fleet: SimFleet
/** The machines that cannot reach the database. */
let cutOff: Set<string>

/** An empty database. */
function databaseOf({ host }: Process): Resource<unknown> {
  const answer = async (): Promise<readonly []> => {
    if (cutOff.has(host)) throw new Error('connect ETIMEDOUT')
    return []
  }
  const inDoubt = { list: answer, forgetEvidence: async () => {}, close: async () => {} }
  return { name: 'flights', kind: 'postgres', inDoubt, check: answer } as unknown as Resource<unknown>
}

async function pass(ms: number): Promise<void> {
  await world.run(world.nowMs + ms)
  expect(world.failure).toBeUndefined()
}

function leader(): SimNode {
  expect(fleet.leader, 'a coordinator leads').toBeDefined()
  return fleet.leader!
}

function other(...nodes: readonly SimNode[]): SimNode {
  return fleet.nodes.find((node) => !nodes.includes(node))!
}

/** The problems of a member, as the leader reports them. */
function problemsOf({ nodeId }: SimNode): readonly string[] {
  const { members } = leader().server!.replica.members()
  return members.find((member) => member.nodeId === nodeId)!.problems!.map(({ state }) => state)
}

beforeEach(async () => {
  world = new SimWorld({ seed: 1 })
  cutOff = new Set()
  fleet = new SimFleet(world, {
    nodes: 3,
    tuning: { segmentBytesMax: 32 * 1_024 },
    coordination: {},
    resolver: { scanMs: 5_000, graceMs: 1_000 },
  })
  fleet.start({ resources: (process) => [databaseOf(process)] })
  await pass(3_000)
})

test('a leader in trouble hands over to a member that is better off, and all can read why', async () => {
  const first = leader()
  cutOff.add(first.host)
  await pass(NOTICED_MS)
  const second = leader()
  expect(second).not.toBe(first)
  expect(problemsOf(first)).toEqual(['cut off'])

  second.process!.jumpWall(5 * 3_600_000)
  await pass(NOTICED_MS)
  const third = leader()
  expect([first, second], 'of three, the third is best off').not.toContain(third)
  expect(problemsOf(second)).toEqual(['clock wrong'])
})

test('a problem that all members have causes no hand-over', async () => {
  const { server } = leader()
  const { currentTerm } = server!.replica.status().raft
  for (const { host } of fleet.nodes) cutOff.add(host)
  await pass(NOTICED_MS)
  expect(leader().server!.replica.status().raft.currentTerm).toBe(currentTerm)
})

test('a coordinator that listens elsewhere than its members know wins no election that another could win', async () => {
  const first = leader()
  const lost = other(first)
  lost.crash('killed')
  lost.listen = `${lost.host}:7999`
  lost.start()
  await pass(5_000)
  expect(problemsOf(lost)).toEqual(['unreachable'])
  const asked = first.server!.replica.transferLeadership(lost.nodeId).catch((error: Error) => error.message)
  await pass(1_000)
  expect(await asked).toMatch(/can't connect to its address/)

  for (let round = 0; round < 3; round++) {
    const fallen = leader()
    fallen.crash('killed')
    // An election takes less time, and a transfer more.
    await pass(1_500)
    expect(leader()).toBe(other(lost, fallen))
    fallen.start()
    // The report of one member is not enough until this one has missed the database too.
    await pass(5_000)
  }
})

test('a member that others can not connect to leads while there is no other way to a quorum, and then hands over', async () => {
  const first = leader()
  for (const node of fleet.nodes) if (node !== first) node.crash('killed')
  first.crash('killed')
  first.listen = `${first.host}:7999`
  first.start()
  const heir = other(first)
  heir.start()
  await pass(1_000)
  expect(fleet.leader).toBeDefined()
  await pass(8_000)
  expect(leader()).toBe(heir)
})
