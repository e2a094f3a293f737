import { expect, test } from 'vitest'
import { settle, VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { issuerOf, parseClusterId, SEQUENCE_COUNT, silentLogger } from '../base/index.ts'
import type { ClaimReply, ClaimRequest } from '../protocol/index.ts'
import { refusal } from '../protocol/refusals.ts'
import { TxidSource } from './txid-source.ts'

/** A source whose claims the test answers. */
function scripted() {
  const clock = new VirtualClock()
  const startMs = clock.wallMs()
  const wall = { offsetMs: 0 }
  const open: { readonly request: ClaimRequest; readonly resolve: (reply: ClaimReply) => void }[] = []
  const warnings: string[] = []
  const source = new TxidSource({
    coordinators: {
      clusterId: async () => parseClusterId('test'),
      claim: (request) => new Promise((resolve) => open.push({ request, resolve })),
    },
    clock: {
      wallMs: () => clock.wallMs() + wall.offsetMs,
      monotonicMs: () => clock.monotonicMs(),
      after: (ms, task) => clock.after(ms, task),
      every: (ms, task) => clock.every(ms, task),
      cancel: (timer) => clock.cancel(timer),
    },
    logger: { ...silentLogger, warn: (_, message) => warnings.push(message) },
  })
  /** Answers the only open claim, and returns it as `log from..before`. */
  const answer = async (reply: string | undefined | ClaimReply): Promise<string> => {
    await settle()
    expect(open).toHaveLength(1)
    const { request, resolve } = open.pop()!
    resolve(typeof reply === 'object' ? reply : { kind: 'claimed', logId: reply })
    await settle()
    return `${request.logId} ${request.fromMs - startMs}..${request.beforeMs - startMs}`
  }
  const next = () => {
    const { txid, issuer } = source.next()
    return { txid, isClaimed: () => issuer!.isClaimed(txid), claim: (ms: number) => issuer!.claim(txid, ms) }
  }
  return { clock, wall, source, open, warnings, answer, next }
}

test('a client learns the log’s id, and then extends its claim before it runs out', async () => {
  const { clock, open, answer, next } = scripted()
  const first = next()
  expect([await answer('A'), first.isClaimed()]).toEqual(['undefined 0..200', false])
  expect([await answer('A'), first.isClaimed()]).toEqual(['A 0..200', true])
  await clock.advance(99)
  expect(next().isClaimed()).toBe(true)
  await settle()
  expect(open).toEqual([])
  await clock.advance(1)
  expect([next().isClaimed(), await answer('A')]).toEqual([true, 'A 200..300'])
})

test('a log that needs no claims is asked again for each span, because it may be upgraded', async () => {
  const { clock, answer, next } = scripted()
  const first = next()
  expect([await answer(undefined), first.isClaimed()]).toEqual(['undefined 0..200', true])
  await clock.advance(1_000)
  next()
  expect([await answer('A'), await answer('A')]).toEqual(['undefined 200..1200', 'A 200..1200'])
})

async function claimedInA() {
  const script = scripted()
  const earlier = script.next()
  await script.answer('A')
  await script.answer('A')
  await script.clock.advance(1_000)
  return { ...script, earlier }
}

test('P9: a log that replaces another is offered only the txids that the former never saw', async () => {
  const { earlier, warnings, answer, next } = await claimedInA()
  const later = next()
  expect([await answer('B'), await answer('B')]).toEqual(['A 200..1200', 'B 200..1200'])
  expect([await earlier.claim(1_000), await later.claim(1_000)]).toMatchObject([{ code: 'TXN_FOREIGN' }, undefined])
  expect(warnings).toEqual([expect.stringContaining('log B instead of log A')])
})

test.each([
  ['an attempt without an answer', [{ kind: 'claimed', logId: 'B', hasUnanswered: true } as const]],
  ['a claim that is pending', [refusal('OUTCOME_PENDING'), 'B']],
])('P9: after %s, the span is not offered to another log', async (_, replies) => {
  const { open, answer, next } = await claimedInA()
  const doubtful = next()
  const waiting = doubtful.claim(5_000)
  for (const reply of replies) await answer(reply)
  expect([await waiting, open]).toMatchObject([{ code: 'TXN_FOREIGN' }, []])
  const fresh = next()
  expect(issuerOf(fresh.txid)).not.toBe(issuerOf(doubtful.txid))
  expect([await answer('B'), await answer('B')]).toEqual(['undefined 1000..1200', 'B 1000..1200'])
  expect(fresh.isClaimed()).toBe(true)
})

test('a transaction waits for its claim through an election, but not beyond its time or a lasting refusal', async () => {
  const { clock, answer, next } = await claimedInA()
  const waiting = next()
  const [patient, hasty] = [waiting.claim(30_000), waiting.claim(100)]
  await clock.advance(100)
  expect(await hasty).toMatchObject({ code: 'NOT_LEADER' })
  await answer(refusal('NOT_LEADER'))
  await answer(refusal('DISK_FULL'))
  expect(await patient).toMatchObject({ code: 'DISK_FULL' })
})

test('a new issuer takes over when the clock is set back, stands for too many txids, or the log lacks a claim', () => {
  const { wall, source } = scripted()
  const txids = Array.from({ length: SEQUENCE_COUNT + 1 }, () => source.next().txid)
  wall.offsetMs = -1
  txids.push(source.next().txid)
  source.refused(txids.at(-1)!)
  txids.push(source.next().txid)
  expect(new Set(txids).size).toBe(txids.length)
  expect(new Set(txids.map(issuerOf)).size).toBe(4)
})

test('txids that need no claim differ in their random part', () => {
  const coordinators = { clusterId: async () => parseClusterId('test') }
  const source = new TxidSource({ coordinators, clock: new VirtualClock(), logger: silentLogger })
  const tails = Array.from({ length: 1_000 }, () => source.next().txid.slice(-12))
  expect(new Set(tails).size).toBe(tails.length)
})
