import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { MemoryResource } from '../../lab/support/client/memory-resource.ts'
import { refuse, ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
// The engine's own helpers: a participant on a disk in memory.
import { fresh, type TestParticipant } from '../../lab/support/kv/participant.ts'
import { type BranchId, systemClock, type Txid } from '../base/index.ts'
import { KeyValueStore, KV_LISTENER_LIMITS, KvBranchRegistry, KvSession, LocalChannel } from '../databases/kv/index.ts'
import { outside } from '../databases/sql/index.ts'
import { branchKey } from '../participant/endpoint/branch-key.ts'
import { KvBranchManager } from '../participant/kv/kv-branch-manager.ts'
import { Concordat } from './concordat.ts'
import type { TransactionAbortedError } from './errors.ts'

let coordinators: ScriptedCoordinators
let concordat: Concordat
let at: TestParticipant
let branches: KvBranchRegistry
let channel: LocalChannel
let stock: KeyValueStore

beforeEach(async () => {
  coordinators = new ScriptedCoordinators()
  concordat = Concordat.over(coordinators, { closeTimeoutMs: 500 })
  at = await fresh({ rules: [{ kind: 'notBelowZero', prefix: 'n/' }] })
  const parts = {
    kv: at.kv,
    name: 'stock',
    clusterId: coordinators.cluster,
    limits: KV_LISTENER_LIMITS,
    status: () => ({}),
  }
  branches = new KvBranchRegistry({ ...parts, clock: systemClock })
  channel = new LocalChannel('stock', new KvSession(branches))
  stock = new KeyValueStore({ name: 'stock', address: 'this process', channel, timeoutMs: 1_000 })
})
afterEach(async () => {
  await concordat.close()
  branches.close()
})

async function failure(work: Promise<unknown>): Promise<TransactionAbortedError> {
  return work.then(
    () => expect.unreachable('it should have failed'),
    (error: unknown) => error as TransactionAbortedError,
  )
}

/** The coordinators ask the participant for its vote, and tell it what they decided. */
function coordinate(): void {
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  const holder = new KvBranchManager({ kv: at.kv, branches, clock: systemClock, logger })
  coordinators.onCommit = async ({ txid, branches }, decide) => {
    const { branch } = branches.find(({ kind }) => kind === 'kv')!
    const key = branchKey(coordinators.cluster, txid, branch)
    const { vote, evidence } = await holder.vote(key)
    const reason = evidence === 'retryable' ? 'unreachable' : 'votedAbort'
    if (vote === 'abort') return coordinators.decide(txid, { kind: 'aborted', reason, participant: 'stock' })
    const reply = decide()
    if (vote === 'commit') void holder.decide(key, 'commit')
    return reply
  }
}

test('beside a database it is a branch without a vote, of kind kv, which it acknowledges itself', async () => {
  coordinate()
  const flights = new MemoryResource('flights')
  await concordat.transaction(async (tx) => {
    await tx.enlist(flights)
    await (await tx.enlist(stock)).put('a', 1)
  })
  expect(coordinators.commits[0]?.branches).toMatchObject([
    { branch: 0, kind: 'local', participant: 'flights', vote: 'commit' },
    { branch: 1, kind: 'kv', participant: 'stock', vote: undefined },
  ])
  expect(coordinators.acks.map(({ branches }) => branches)).toEqual([[0 as BranchId]])
  expect(await stock.get('a')).toBe(1)
})

test('the same participant gives the same branch, by whatever handle', async () => {
  const twin = new KeyValueStore({ name: 'stock', address: 'this process', channel, timeoutMs: 1_000 })
  await concordat.transaction(async (tx) => {
    const [one, two] = await Promise.all([tx.enlist(stock), tx.enlist(twin)])
    expect(one).toBe(two)
    expect(one.txid).toBe(tx.txid)
  })
})

test('a lone participant commits in one phase: the coordinators never hear of it', async () => {
  await concordat.transaction(async (tx) => (await tx.enlist(stock)).put('a', 1))
  expect([coordinators.commits, coordinators.aborts]).toEqual([[], []])
  expect(await stock.get('a')).toBe(1)
  const broken = concordat.transaction(async (tx) => (await tx.enlist(stock)).put('n/1', -1))
  const error = await failure(broken)
  expect(error).toMatchObject({ reason: 'votedAbort', participant: 'stock', retryable: false })
  expect(error.cause).toMatchObject({ code: 'KV_CONSTRAINT' })
})

test('when the callback throws, the branch is gone, its locks are free, and no coordinator is asked', async () => {
  const error = await failure(
    concordat.transaction(async (tx) => {
      await (await tx.enlist(stock)).put('a', 1)
      throw new Error('changed my mind')
    }),
  )
  expect(error.message).toBe('changed my mind')
  expect([branches.openCount, at.kv.transactions, coordinators.aborts]).toEqual([0, 0, []])
})

test('why a branch voted abort comes out as the cause, with its own word on another attempt', async () => {
  coordinate()
  const flights = new MemoryResource('flights')
  const error = await failure(
    concordat.transaction(async (tx) => {
      await tx.enlist(flights)
      await (await tx.enlist(stock)).put('n/1', -1)
    }),
  )
  expect(error).toMatchObject({ reason: 'votedAbort', participant: 'stock', retryable: false })
  expect(error.cause).toMatchObject({ code: 'KV_CONSTRAINT', message: expect.stringContaining('n/1 would hold -1') })
  expect(flights.branches[0]?.log).toEqual(['prepare', 'abort'])
})

test('a store that lost its branch has voted abort, but one that was not asked is only unreachable', async () => {
  const flights = new MemoryResource('flights')
  const attempt = (isLost: boolean) =>
    concordat.transaction(async (tx) => {
      await tx.enlist(flights)
      await (await tx.enlist(stock)).put('a', 1)
      if (isLost) branches.abort(tx.txid, 'its time is over')
    })
  coordinate()
  const lost = await failure(attempt(true))
  expect(lost).toMatchObject({ reason: 'votedAbort', retryable: true, cause: { code: 'KV_BRANCH_LOST' } })
  coordinators.onCommit = ({ txid }) =>
    coordinators.decide(txid, { kind: 'aborted', reason: 'unreachable', participant: 'stock' })
  const unasked = await failure(attempt(false))
  expect([unasked.reason, unasked.retryable, unasked.cause]).toEqual(['unreachable', true, undefined])
})

test('an error of a statement makes the transaction abort, even when the callback catches it', async () => {
  const error = await failure(
    concordat.transaction(async (tx) => {
      const branch = await tx.enlist(stock)
      await branch.put('a', 'text')
      await branch.add('a', 1).catch(() => undefined)
    }),
  )
  expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'votedAbort', participant: 'stock' })
  expect(error.cause).toMatchObject({ code: 'KV_INVALID' })
  expect(coordinators.commits).toEqual([])
  expect(await stock.get('a')).toBeUndefined()
})

test('a call that is not awaited makes the transaction abort', async () => {
  const error = await failure(
    concordat.transaction(async (tx) => {
      const branch = await tx.enlist(stock)
      branch.put('a', 1).catch(() => undefined)
    }),
  )
  expect(error).toMatchObject({ reason: 'notAwaited', participant: 'stock' })
  expect(branches.openCount).toBe(0)
})

test('a branch is of no use after its transaction', async () => {
  const branch = await concordat.transaction((tx) => tx.enlist(stock))
  await expect(branch.get('a')).rejects.toMatchObject({ code: 'KV_BRANCH_ENDED' })
})

test('a participant that refuses the branch aborts the transaction', async () => {
  const other = new KeyValueStore({ name: 'money', address: 'this process', channel, timeoutMs: 1_000 })
  const error = await failure(concordat.transaction((tx) => tx.enlist(other).catch(() => undefined)))
  expect(error).toMatchObject({ code: 'BRANCH_WRONG_TICKET' })
})

test('a refused commit request rolls the branch back from here', async () => {
  coordinators.onCommit = () => refuse('OVERLOADED', true)
  const error = await failure(
    concordat.transaction(async (tx) => {
      await tx.enlist(new MemoryResource('flights'))
      await (await tx.enlist(stock)).put('a', 1)
    }),
  )
  expect(error).toMatchObject({ reason: 'refused', retryable: true })
  expect([branches.openCount, at.kv.transactions]).toEqual([0, 0])
})

test('a vote that was given before a refusal is the coordinators’ to settle: they are told', async () => {
  coordinators.onCommit = async ({ txid }) => {
    await at.kv.prepare(txid)
    branches.remove(txid)
    return refuse('OVERLOADED', true)
  }
  await failure(
    concordat.transaction(async (tx) => {
      await tx.enlist(new MemoryResource('flights'))
      await (await tx.enlist(stock)).put('a', 1)
    }),
  )
  await expect.poll(() => coordinators.aborts).toMatchObject([{ branches: [{ branch: 1, kind: 'kv' }] }])
  expect(at.kv.inDoubt()).toHaveLength(1)
})

test('a branch whose connection ended before the commit request makes the transaction abort', async () => {
  let txid = '' as Txid
  const error = await failure(
    concordat.transaction({ timeoutMs: 2_000 }, async (tx) => {
      txid = tx.txid
      await (await tx.enlist(stock)).put('a', 1)
      await channel.close()
    }),
  )
  expect(error).toMatchObject({ code: 'TXN_ABORTED', participant: 'stock', retryable: true })
  expect(at.kv.evidence(txid)).toBe('aborted')
})

describe('plain calls within the callback', () => {
  test('run in the branch, which the first of them opens, and go with it', async () => {
    await stock.put('a', 1)
    const seen: unknown[] = []
    const error = await failure(
      concordat.transaction(async (tx) => {
        await Promise.all([stock.put('a', 2), stock.put('b', 'new')])
        seen.push(await stock.add('a', 3), await stock.get('a'), await (await tx.enlist(stock)).get('a'))
        seen.push(await stock.compareAndSet('a', 5, 6), (await stock.scan()).entries)
        await stock.delete('a')
        seen.push(await stock.get('a'))
        throw new Error('changed my mind')
      }),
    )
    expect(error.message).toBe('changed my mind')
    const entries = [
      { key: 'a', value: 6 },
      { key: 'b', value: 'new' },
    ]
    expect(seen).toEqual([5, 5, 5, true, entries, undefined])
    expect([await stock.get('a'), await stock.get('b')]).toEqual([1, undefined])
    await concordat.transaction(() => stock.add('a', 1))
    expect(await stock.get('a')).toBe(2)
  })

  test('in outside() are ordinary, and stay when the transaction is rolled back', async () => {
    await failure(
      concordat.transaction(async () => {
        await stock.put('a', 1)
        await outside(() => stock.put('tried', 'yes'))
        throw new Error('changed my mind')
      }),
    )
    expect([await stock.get('a'), await stock.get('tried')]).toEqual([undefined, 'yes'])
  })

  test('that are not awaited make it abort, also those that still wait for their branch', async () => {
    const error = await failure(concordat.transaction(() => void stock.put('a', 1).catch(() => undefined)))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'notAwaited', participant: 'stock' })
    expect(await stock.get('a')).toBeUndefined()
  })

  test('that outlive it are refused, and not run by themselves', async () => {
    let end = (): void => {}
    const ended = new Promise<void>((resolve) => {
      end = resolve
    })
    const late = concordat.transaction(() => {
      const writing = ended.then(() => stock.put('a', 1))
      writing.catch(() => undefined)
      return { writing }
    })
    const { writing } = await late
    end()
    await expect(writing).rejects.toMatchObject({ code: 'TXN_ENDED' })
    expect(await stock.get('a')).toBeUndefined()
  })

  test('that fail make it abort, even when it catches them', async () => {
    const error = await failure(
      concordat.transaction(async () => {
        await stock.put('a', 'text')
        await stock.add('a', 1).catch(() => undefined)
      }),
    )
    expect(error).toMatchObject({ reason: 'votedAbort', participant: 'stock', cause: { code: 'KV_INVALID' } })
    expect(await stock.get('a')).toBeUndefined()
  })
})

test('P10: a write in the branch of another transaction is refused', async () => {
  await using other = Concordat.over(new ScriptedCoordinators())
  await concordat.transaction(async (tx) => {
    const branch = await tx.enlist(stock)
    await outside(() => other.transaction(() => branch.get('a')))
    const inner = outside(() => other.transaction(() => branch.put('a', 1).catch(() => {})))
    await expect(inner).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    await expect(outside(() => branch.put('a', 1))).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
    await branch.put('b', 2)
  })
  expect([await stock.get('a'), await stock.get('b')]).toEqual([undefined, 2])
})
