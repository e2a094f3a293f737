// @module-tag search
import { expect, test } from 'vitest'
import { MemoryDisk } from '../../../../lab/fakes/memory-disk.ts'
import { CRASH_OFFSET, CRASH_STRIDE } from '../../../../lab/support/base/extent.ts'
import { TXIDS } from '../../../../lab/support/base/txids.ts'
import { openOn, settle, type TestParticipant } from '../../../../lab/support/kv/participant.ts'
import { Prng, type Txid } from '../../../base/index.ts'
import type { KvEngine } from './kv-engine.ts'

type Effects = Readonly<Record<string, string | undefined>>

/** A transaction as its coordinator knows it. */
interface Told {
  readonly txid: Txid
  effects: Effects
  prepare: 'no' | 'asked' | 'voted'
  decision: 'none' | 'commit' | 'abort' | 'own'
  /** The participant has acknowledged the end. */
  done: boolean
}

/** A coordinator that records its requests and their answers. A restart must agree with them. */
class Coordinator {
  readonly told = new Map<Txid, Told>()
  /** In the order of the requests. */
  readonly commits: Txid[] = []

  async prepare({ kv }: TestParticipant, index: number, effects: Effects): Promise<void> {
    const told = this.#of(index)
    const branch = kv.begin(told.txid)
    for (const [key, value] of Object.entries(effects)) {
      if (value === undefined) await branch.delete(key)
      else await branch.put(key, value)
    }
    await branch.get('read')
    told.effects = effects
    told.prepare = 'asked'
    expect(await kv.prepare(told.txid)).toEqual({ kind: 'commit' })
    told.prepare = 'voted'
  }

  /** One-phase commit: only the participant knows the outcome until it has answered. */
  async commitAlone({ kv }: TestParticipant, index: number, effects: Effects): Promise<void> {
    const told = this.#of(index)
    const branch = kv.begin(told.txid)
    for (const [key, value] of Object.entries(effects)) await branch.put(key, value ?? '')
    told.effects = effects
    told.prepare = 'asked'
    told.decision = 'own'
    this.commits.push(told.txid)
    expect(await kv.commitOnePhase(told.txid)).toEqual({ kind: 'done' })
    told.done = true
  }

  async commit({ kv }: TestParticipant, index: number): Promise<void> {
    const told = this.#of(index)
    told.decision = 'commit'
    if (!this.commits.includes(told.txid)) this.commits.push(told.txid)
    expect(await kv.commit(told.txid)).toEqual({ kind: 'done' })
    told.done = true
  }

  async abort({ kv }: TestParticipant, index: number): Promise<void> {
    const told = this.#of(index)
    told.decision = 'abort'
    expect(await kv.abort(told.txid)).toEqual({ kind: 'done' })
    told.done = true
  }

  #of(index: number): Told {
    const txid = TXIDS[index]!
    const told = this.told.get(txid) ?? { txid, effects: {}, prepare: 'no', decision: 'none', done: false }
    this.told.set(txid, told)
    return told
  }
}

/** All that a participant does: votes, decisions, checkpoints with branches in doubt, removal of segments, restarts. */
async function live(disk: MemoryDisk, coordinator: Coordinator): Promise<void> {
  let kv = await openOn(disk)
  await coordinator.prepare(kv, 0, { a: 'a0', b: 'b0' })
  await coordinator.commit(kv, 0)
  await coordinator.prepare(kv, 1, { a: 'a1', c: 'c1'.repeat(400) })
  await coordinator.prepare(kv, 2, { b: undefined, d: 'd2'.repeat(700) })
  await coordinator.abort(kv, 3)
  await kv.kv.checkpoint()
  await Promise.all([coordinator.commit(kv, 2), coordinator.prepare(kv, 4, { e: 'e4'.repeat(700) })])
  const checkpoint = kv.kv.checkpoint()
  checkpoint.catch(() => undefined)
  await coordinator.abort(kv, 4)
  await coordinator.prepare(kv, 5, { b: 'b5', d: undefined, f: 'f5'.repeat(700) })
  await checkpoint
  await coordinator.commit(kv, 5)
  await kv.kv.forgetBefore(1_700_000_000_000)
  await kv.kv.close()
  kv = await openOn(disk)
  await coordinator.prepare(kv, 6, { b: 'b6' })
  await coordinator.prepare(kv, 7, { g: 'g7'.repeat(700) })
  await kv.kv.checkpoint()
  await coordinator.commitAlone(kv, 9, { d: 'd9', i: 'i9'.repeat(300) })
  await coordinator.commit(kv, 1)
  await coordinator.abort(kv, 7)
  await coordinator.prepare(kv, 8, { a: 'a8', h: 'h8' })
  await kv.kv.checkpoint()
}

/** What a power failure may keep of unsynced data: nothing, everything, or a random part. */
function draws(seed: number): ((bound: number) => number)[] {
  const prng = new Prng(seed)
  return [seed % 2 === 0 ? () => 0 : (bound) => bound - 1, (bound) => prng.below(bound)]
}

/** Runs until operation `index` of the disk fails or crashes. Returns whether the run got that far. */
async function liveUntil(
  index: number,
  fate: 'crash' | 'crashAfter' | 'EIO',
): Promise<{ disk: MemoryDisk; coordinator: Coordinator; ended: boolean }> {
  const coordinator = new Coordinator()
  const disk = new MemoryDisk({ fate: (operation) => (operation.index === index ? fate : 'done') })
  await live(disk, coordinator).catch((error: unknown) => {
    // A failed assertion is a broken promise. Any other error is the crash.
    if ((error as Error).name === 'AssertionError') throw error
  })
  await settle()
  return { disk, coordinator, ended: disk.operations > index }
}

/** Checks the state after a restart. */
async function check(disk: MemoryDisk, coordinator: Coordinator, label: string): Promise<void> {
  const { kv, failures } = await openOn(disk)
  const inDoubt = new Set(kv.inDoubt().map(({ txid }) => txid))
  for (const told of coordinator.told.values()) {
    expect(allowed(told), `${label}: ${told.txid}`).toContain(statusOf(kv, inDoubt, told.txid))
    if (inDoubt.has(told.txid)) await checkLocked(kv, told, label)
  }
  const expected = new Map<string, string>()
  const apply = (txid: Txid): void => {
    for (const [key, value] of Object.entries(coordinator.told.get(txid)!.effects)) {
      if (value === undefined) expected.delete(key)
      else expected.set(key, value)
    }
  }
  for (const txid of coordinator.commits) if (kv.evidence(txid) === 'committed') apply(txid)
  // Every branch gets its decision in the end. A branch without one gets commit, as the coordinator may have decided
  // so.
  for (const txid of inDoubt) {
    const abort = coordinator.told.get(txid)!.decision === 'abort'
    expect(await (abort ? kv.abort(txid) : kv.commit(txid)), label).toEqual({ kind: 'done' })
    if (!abort) apply(txid)
  }
  expect(await content(kv), label).toEqual(sorted(expected))
  expect(failures, label).toEqual([])
  // Reading the log again changes nothing.
  const again = await openOn(disk.kill())
  expect(again.kv.inDoubt(), label).toEqual([])
  expect(await content(again.kv), label).toEqual(sorted(expected))
  await again.kv.close()
}

type Status = 'inDoubt' | 'committed' | 'aborted' | 'none'

function statusOf(kv: KvEngine, inDoubt: ReadonlySet<Txid>, txid: Txid): Status {
  return inDoubt.has(txid) ? 'inDoubt' : kv.evidence(txid)
}

function allowed({ prepare, decision, done }: Told): readonly Status[] {
  if (done) return decision === 'abort' ? ['aborted'] : ['committed']
  if (decision === 'own') return ['none', 'inDoubt', 'committed']
  if (decision === 'commit') return ['inDoubt', 'committed']
  if (prepare === 'voted') return decision === 'abort' ? ['inDoubt', 'aborted'] : ['inDoubt']
  // The vote or the refusal may or may not have reached the disk before the crash.
  return prepare === 'asked' ? ['inDoubt', 'none'] : ['none', 'aborted']
}

/** The keys that a branch in doubt changes can't be read. The reads finish when the branch ends. */
async function checkLocked(kv: KvEngine, { effects }: Told, label: string): Promise<void> {
  const read: string[] = []
  for (const key of Object.keys(effects)) void kv.get(key).then(() => read.push(key))
  for (let turn = 0; turn < 10; turn++) await Promise.resolve()
  expect(read, `${label}: all of it is locked`).toEqual([])
}

async function content(kv: KvEngine): Promise<Record<string, unknown>> {
  const { entries } = await kv.scan()
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]))
}

function sorted(map: ReadonlyMap<string, string>): Record<string, string> {
  return Object.fromEntries([...map].sort(([a], [b]) => (a < b ? -1 : 1)))
}

test('the life that is crashed comes to its end when nothing happens to it, and removes old segments', async () => {
  const coordinator = new Coordinator()
  const disk = new MemoryDisk()
  await live(disk, coordinator)
  expect(disk.paths.some((path) => path.endsWith('000000000001.wal'))).toBe(false)
  await check(disk.kill(), coordinator, 'no crash')
})

test.each(['crash', 'crashAfter'] as const)(
  'P4, P7: after a %s at any operation, in whatever state the power leaves the disk, no vote, decision or effect is lost',
  async (fate) => {
    let worlds = 0
    for (let index = CRASH_OFFSET; ; index += CRASH_STRIDE) {
      const { disk, coordinator, ended } = await liveUntil(index, fate)
      if (!ended) break
      for (const [number, draw] of draws(index).entries()) {
        await check(disk.crash(draw), coordinator, `${fate} at ${index}, draw ${number}`)
        worlds++
      }
      // Here only the process dies, so all written data is kept. This comes last, because it continues on the same
      // disk.
      if (fate === 'crash') await check(disk.kill(), coordinator, `kill at ${index}`)
    }
    expect(worlds).toBeGreaterThan(200 / CRASH_STRIDE)
  },
)

test('P4: a failed operation at any point ends the participant, and nothing that it said before is lost', async () => {
  for (let index = CRASH_OFFSET; ; index += CRASH_STRIDE) {
    const { disk, coordinator, ended } = await liveUntil(index, 'EIO')
    if (!ended) break
    await check(disk.crash(draws(index)[1]!), coordinator, `EIO at ${index}`)
  }
})

test('P4: a start that crashes at any operation, and the start after it, lose nothing', async () => {
  for (const last of [60, 110, 160]) {
    const { disk, coordinator } = await liveUntil(last, 'crash')
    const left = disk.crash(draws(last)[1]!)
    for (let index = CRASH_OFFSET; ; index += CRASH_STRIDE) {
      const fate = (operation: { index: number }) => (operation.index === index ? 'crash' : 'done')
      const start = left.crash(draws(index)[1]!, { fate })
      const opened = await openOn(start).catch(() => undefined)
      await settle()
      if (!start.dead) {
        await opened?.kv.close()
        break
      }
      await check(start.crash(draws(index)[1]!), coordinator, `life until ${last}, start until ${index}`)
    }
  }
})
