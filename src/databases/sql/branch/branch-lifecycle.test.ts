import { expect, test, vi } from 'vitest'
import { settle, VirtualClock } from '../../../../lab/support/base/virtual-clock.ts'
import type { Gid } from '../../../base/index.ts'
import type { PooledSession } from '../pooled-session.ts'
import { BranchLifecycle } from './branch-lifecycle.ts'
import type { BranchSteps } from './branch-steps.ts'
import { StatementQueue } from './statement-queue.ts'

const session = () => ({ id: '1', lost: undefined, release: vi.fn(), discard: vi.fn() })

/** A branch with one statement. `next` is the session that its pool gives afterwards. */
function branchOf(
  clock: VirtualClock,
  held: PooledSession,
  next: Promise<PooledSession>,
  steps: object,
  send = (queue: StatementQueue): unknown => queue.streaming()(),
) {
  const gid = 'x' as Gid
  const errors = { isRefusal: () => false, provesNoCommit: () => false, explainAccess: () => new Error('no session') }
  const queue = new StatementQueue({ gid, resource: 'flights', rules: {}, clock })
  send(queue)
  return new BranchLifecycle({
    gid,
    guard: () => ({}),
    queue,
    access: { resource: 'flights', driver: { acquire: () => next }, errors, clock },
    held,
    steps: steps as unknown as BranchSteps<PooledSession>,
    hasServerSessionId: true,
  })
}

/** Prepares a branch whose connection is lost, and whose next session never answers. */
function prepareLost(clock: VirtualClock, held: PooledSession, next: Promise<PooledSession>) {
  const steps = {
    prepare: () => Promise.reject(new Error('connection lost')),
    find: () => Promise.withResolvers<void>().promise,
  }
  return branchOf(clock, held, next, steps).prepare()
}

test('a copy of a branch has its session, as a resource that wraps another one needs', () => {
  const branch = branchOf(new VirtualClock(), session(), Promise.withResolvers<PooledSession>().promise, {})
  const copy = { ...branch }
  expect(copy.session).toBeDefined()
  expect(copy.session).toBe(branch.session)
})

test('P7, P8: a lost PREPARE stays unknown while the pool has no session, and one that comes late goes back', async () => {
  const [clock, held, late] = [new VirtualClock(), session(), session()]
  const acquired = Promise.withResolvers<PooledSession>()
  const vote = prepareLost(clock, held, acquired.promise)
  await settle()
  await clock.advance(5_000)
  expect(await vote).toMatchObject({ kind: 'unknown', cause: { message: 'connection lost' } })
  expect(held.discard).toHaveBeenCalledOnce()
  acquired.resolve(late)
  await settle()
  expect(late.release).toHaveBeenCalledOnce()
})

test('P7, P8: it stays unknown, too, if the next session never answers, and that one is closed', async () => {
  const [clock, silent] = [new VirtualClock(), session()]
  const vote = prepareLost(clock, session(), Promise.resolve(silent))
  await settle()
  await clock.advance(5_000)
  expect(silent.discard).toHaveBeenCalledOnce()
  expect(await vote).toMatchObject({ kind: 'unknown', cause: { message: 'connection lost' } })
})

test.each(['commit', 'abort'] as const)(
  'P7, P8: a session that never answers the %s of a prepared branch is closed, and the next attempt takes another one',
  async (end) => {
    const [clock, silent, next] = [new VirtualClock(), session(), session()]
    const branch = branchOf(clock, silent, Promise.resolve(next), {
      prepare: async () => ({ kind: 'commit' }),
      finish: async (used: PooledSession) =>
        used === silent ? Promise.withResolvers<void>().promise : { kind: 'done' },
    })
    await branch.prepare()
    const first = branch[end]().catch((error: unknown) => error)
    await settle()
    await clock.advance(30_000)
    expect(silent.discard).toHaveBeenCalledOnce()
    expect(await first).toBeInstanceOf(Error)
    expect(await branch[end]()).toEqual({ kind: 'done' })
    expect(next.release).toHaveBeenCalledOnce()
  },
)

test('P8: a session that never answers a rollback is closed', async () => {
  const [clock, silent] = [new VirtualClock(), session()]
  const ended = branchOf(clock, silent, Promise.withResolvers<PooledSession>().promise, {
    rollBack: () => Promise.withResolvers<void>().promise,
  }).abort()
  await settle()
  await clock.advance(30_000)
  expect(silent.discard).toHaveBeenCalledOnce()
  expect(await ended).toEqual({ kind: 'done' })
})

test.each([
  ['accepts', true, 30_000],
  ['refuses', false, 2_000],
])(
  'P8, P10: if the server %s requests to stop a statement that never ends, its session is closed in time',
  async (_, isAccepted, limitMs) => {
    const clock = new VirtualClock()
    const silent = { ...session(), interrupt: vi.fn(async () => isAccepted) }
    const statement = {
      text: 'update seats set free = 0',
      send: () => Promise.withResolvers<void>().promise,
      commandsOf: () => [],
    }
    const ended = branchOf(clock, silent, Promise.withResolvers<PooledSession>().promise, {}, (queue) =>
      queue.run(statement),
    ).abort()
    await settle()
    await clock.advance(limitMs)
    expect(silent.discard).not.toHaveBeenCalled()
    await clock.advance(500)
    expect(silent.discard).toHaveBeenCalledOnce()
    expect(silent.interrupt).toHaveBeenCalledTimes(limitMs / 2_000)
    expect(await ended).toEqual({ kind: 'done' })
  },
)

test('P8: a session that never answers a one-phase commit is closed 30 s after its caller stopped waiting', async () => {
  const [clock, silent] = [new VirtualClock(), session()]
  const branch = branchOf(clock, silent, Promise.withResolvers<PooledSession>().promise, {
    commitOnePhase: () => Promise.withResolvers<void>().promise,
  })
  const ended = branch.commitOnePhase(60_000).catch((error: unknown) => error)
  await settle()
  await clock.advance(89_000)
  expect(silent.discard).not.toHaveBeenCalled()
  await clock.advance(1_000)
  expect(silent.discard).toHaveBeenCalledOnce()
  expect(await ended).toMatchObject({ code: 'BRANCH_OUTCOME_UNKNOWN' })
})

test('P8: after a one-phase commit with an unknown outcome, neither a commit nor an abort reports success', async () => {
  const branch = branchOf(new VirtualClock(), session(), Promise.withResolvers<PooledSession>().promise, {
    commitOnePhase: () => Promise.reject(new Error('connection lost')),
  })
  await expect(branch.commitOnePhase()).rejects.toMatchObject({ code: 'BRANCH_OUTCOME_UNKNOWN' })
  await expect(branch.commit()).rejects.toMatchObject({ code: 'BRANCH_ENDED' })
  await expect(branch.abort()).rejects.toMatchObject({ code: 'BRANCH_ENDED' })
})

test('a listener of the pool that throws does not turn a commit into a failure', async () => {
  const held = session()
  held.release.mockImplementation(() => JSON.parse('{'))
  const warning = vi.spyOn(process, 'emitWarning').mockImplementationOnce(() => {})
  await branchOf(new VirtualClock(), held, Promise.withResolvers<PooledSession>().promise, {
    commitOnePhase: async () => {},
  }).commitOnePhase()
  expect(warning).toHaveBeenCalledOnce()
})

test('a session that is handed over during phase two does not return to its pool', async () => {
  const held = session()
  const branch = branchOf(new VirtualClock(), held, Promise.withResolvers<PooledSession>().promise, {
    prepare: async () => ({ kind: 'commit' }),
    finish: () => Promise.withResolvers<void>().promise,
  })
  await branch.prepare()
  void branch.commit()
  await branch.handOver()
  expect(held.release).not.toHaveBeenCalled()
  expect(held.discard).toHaveBeenCalledOnce()
})
