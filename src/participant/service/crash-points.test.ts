import { expect, test } from 'vitest'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { TestInstance, ticketOf, txidOf } from '../../../lab/support/participant/branch-manager.ts'
import { Prng, type Txid } from '../../base/index.ts'

/** The journal is compacted often, so that crashes also happen during that. */
const OFTEN = { rewriteRecords: 2, options: { endedMax: 100 } }
const BRANCHES = 6

/** What one branch's coordinators know. */
interface Heard {
  vote: string | undefined
  wasAborted: boolean
  isAcknowledged: boolean
}

/**
 * Runs six branches one after the other. Each votes and commits, votes and stays in doubt, or aborts. Ends early when
 * the disk fails.
 */
async function story(instance: TestInstance, heard: Map<Txid, Heard>): Promise<void> {
  for (let number = 1; number <= BRANCHES && !instance.disk.dead; number++) {
    const txid = txidOf(number)
    const told: Heard = { vote: undefined, wasAborted: number % 3 === 1, isAcknowledged: false }
    heard.set(txid, told)
    instance.join(ticketOf(txid)).catch(() => {})
    await instance.settle()
    const votes = instance.votes.length
    instance.prepare(txid)
    await instance.settle()
    told.vote = instance.votes[votes]
    const acks = instance.acks.length
    // A commit is decided only after a vote to commit.
    if (number % 3 === 0 && told.vote === 'commit') instance.decide('commit', txid)
    else if (told.wasAborted) instance.decide('abort', txid)
    await instance.settle()
    told.isAcknowledged = instance.acks.length > acks
  }
}

async function operationsOf(run: (disk: MemoryDisk) => Promise<void>): Promise<number> {
  const disk = new MemoryDisk()
  await run(disk)
  return disk.operations
}

async function runOn(disk: MemoryDisk): Promise<Map<Txid, Heard>> {
  const heard = new Map<Txid, Heard>()
  const opening = TestInstance.start({ ...OFTEN, disk })
  const instance = await Promise.race([
    opening,
    new Promise<undefined>((resolve) => setTimeout(() => resolve(undefined), 50)),
  ])
  if (instance !== undefined) await story(instance, heard)
  return heard
}

/** After a restart, the instance must treat each branch in agreement with what the coordinators know. */
async function check(disk: MemoryDisk, heard: ReadonlyMap<Txid, Heard>): Promise<void> {
  const next = await TestInstance.start({ ...OFTEN, disk })
  for (const [txid, { vote, wasAborted, isAcknowledged }] of heard) {
    const [calls, votes] = [next.calls.length, next.votes.length]
    next.prepare(txid)
    await next.settle()
    const again = next.votes[votes]
    // P4: after a vote to commit, an instance changes its vote only if it has carried out an abort.
    if (vote === 'commit' && wasAborted) expect(['commit', 'abort']).toContain(again)
    else if (vote === 'commit') expect(again).toBe('commit')
    if (isAcknowledged) expect(again).toBe(wasAborted ? 'abort' : 'commit')
    // No handler is called again for a branch that has voted or ended.
    if (vote !== undefined || isAcknowledged) expect(next.calls.length).toBe(calls)
  }
  expect(next.failure).toBeUndefined()
}

test('P4: the power fails at any operation of the disk, and no vote that was sent is forgotten', async () => {
  const count = await operationsOf(async (disk) => void (await runOn(disk)))
  expect(count).toBeGreaterThan(30)
  let votes = 0
  for (let at = 0; at < count; at++) {
    for (const fate of ['crash', 'crashAfter'] as const) {
      const disk = new MemoryDisk({ fate: ({ index }) => (index === at ? fate : 'done'), whenDead: 'silent' })
      const heard = await runOn(disk)
      votes += [...heard.values()].filter(({ vote }) => vote !== undefined).length
      const prng = new Prng(at)
      await check(
        disk.crash((bound) => prng.below(bound)),
        heard,
      )
    }
  }
  expect(votes).toBeGreaterThan(count)
})

test('a disk that fails at any operation ends the promises, and what was promised before still holds', async () => {
  const count = await operationsOf(async (disk) => void (await runOn(disk)))
  for (let at = 0; at < count; at++) {
    const disk = new MemoryDisk({ fate: ({ index }) => (index === at ? 'EIO' : 'done') })
    const heard = await runOn(disk).catch(() => new Map<Txid, Heard>())
    const prng = new Prng(at)
    await check(
      disk.crash((bound) => prng.below(bound)),
      heard,
    )
  }
})
