import { expect, test } from 'vitest'
import { type BranchId, type IssuerId, issuerOf, issueTxid, makeTxid, parseTxid, txidTimeMs } from '../../base/index.ts'
import type { LedgerCommand } from './commands.ts'
import { Ledger } from './ledger.ts'
import { CLAIMS_MAX } from './ownership.ts'

const T = 1_750_000_000_000
const ISSUER = 0xfedc_0001 as IssuerId
const NEW: LedgerCommand = { kind: 'identity', logId: '0123456789abcdef', createdMs: T, unclaimedBeforeMs: 0 }

const issued = (afterMs: number, issuer = ISSUER) => issueTxid(T + afterMs, issuer, 1)
const plain = (afterMs: number) => makeTxid(T + afterMs, Buffer.alloc(10, 9))
const claim = (from: number, before: number, issuer = ISSUER): LedgerCommand => ({
  kind: 'claim',
  issuer,
  fromMs: T + from,
  beforeMs: T + before,
})

function ledgerOf(commands: readonly LedgerCommand[]): Ledger {
  const ledger = new Ledger()
  for (const command of commands) ledger.apply(command, [])
  ledger.validate()
  return ledger
}

const owned = (ledger: Ledger, times: readonly number[]) => times.filter((ms) => !ledger.isForeign(issued(ms)))

test('a txid with an issuer is a UUIDv7 that earlier releases read, and a random one names no issuer', () => {
  const txid = issueTxid(T, ISSUER, 42)
  expect(parseTxid(txid)).toBe('01977420-dc00-7c0d-ac0d-fedc0001002a')
  expect([txidTimeMs(txid), issuerOf(txid), issuerOf(plain(0))]).toEqual([T, ISSUER, undefined])
})

test('P9: a log owns the txids that their issuer has claimed in it, and no others', () => {
  const ledger = ledgerOf([NEW, claim(100, 300), claim(300, 500)])
  expect(owned(ledger, [99, 100, 300, 499, 500])).toEqual([100, 300, 499])
  expect(ledger.isForeign(issued(200, 7 as IssuerId))).toBe(true)
})

test('P9: after a gap in an issuer’s claims, the log owns neither the gap nor what came before it', () => {
  expect(owned(ledgerOf([NEW, claim(100, 300), claim(301, 500)]), [100, 299, 300, 301])).toEqual([301])
})

test('a claim that arrives late or twice neither shortens a span nor extends it backwards', () => {
  const ledger = ledgerOf([NEW, claim(300, 500), claim(100, 400), claim(300, 500)])
  expect(owned(ledger, [100, 299, 300, 499])).toEqual([300, 499])
})

test('P9: a new log owns the txids of earlier releases only from its creation on, and an upgraded log owns all', () => {
  const times = [-1, 0]
  expect(times.map((ms) => ledgerOf([NEW]).isForeign(plain(ms)))).toEqual([true, false])
  const upgraded = ledgerOf([{ ...NEW, createdMs: 0, unclaimedBeforeMs: T + 10 }])
  expect(times.map((ms) => upgraded.isForeign(plain(ms)))).toEqual([false, false])
  expect(owned(upgraded, [-1, 9, 10])).toEqual([-1, 9])
})

test('P9: behind the watermark a foreign transaction is unknown, because forgotten would roll its branches back', () => {
  const ledger = ledgerOf([NEW, claim(0, 100), { kind: 'watermark', beforeMs: T + 60_000 }])
  expect([issued(50), issued(150), plain(-1)].map((txid) => ledger.answer(txid).kind)).toEqual([
    'forgotten',
    'unknown',
    'unknown',
  ])
})

test('P9: a restored log has a new id, and gives up the claims of all that may have been running, whatever its clock says', () => {
  const before = [NEW, claim(0, 300), claim(250, 900, 7 as IssuerId), { kind: 'watermark', beforeMs: T + 200 } as const]
  const [first, second] = [1, 2].map((ms) =>
    ledgerOf([...before, { kind: 'guard', beforeMs: T + ms, reason: 'restored' }]),
  )
  expect(owned(first!, [0, 199, 200, 299])).toEqual([0, 199])
  expect(first!.isForeign(issued(500, 7 as IssuerId))).toBe(true)
  expect(new Set([ledgerOf(before), first!, second!].map(({ identity }) => identity?.logId)).size).toBe(3)
})

test('a transaction with a record stays the log’s own when its claim is gone', () => {
  const txid = issued(50)
  const aborted = { kind: 'aborted', txid, reason: 'requested', participant: undefined, branches: [] } as const
  expect(ledgerOf([NEW, claim(0, 100), aborted, claim(500, 600)]).isForeign(txid)).toBe(false)
})

test('the issuer that was silent for the longest time is evicted first, also after a snapshot', () => {
  const others = Array.from({ length: CLAIMS_MAX - 1 }, (_, issuer) => claim(0, 100, issuer as IssuerId))
  const ledger = ledgerOf([NEW, claim(0, 100), ...others, claim(100, 200)])
  const restored = new Ledger()
  const [snapshot, restore] = [ledger.freeze(), restored.restore()]
  for (let piece = snapshot.next(); piece !== undefined; piece = snapshot.next()) restore.add(piece)
  restore.finish()
  for (const each of [ledger, restored]) {
    each.apply(claim(0, 100, 0xffff_ffff as IssuerId), [])
    expect([ISSUER, 0, 1].map((issuer) => each.isForeign(issued(50, issuer as IssuerId)))).toEqual([false, true, false])
  }
  expect(restored.digest()).toBe(ledger.digest())
})

test('an old orphan that an operator commits is recorded as ended without a decision, not against one', () => {
  const branch = { txid: issued(0), branch: 0 as BranchId }
  const ledger = ledgerOf([
    NEW,
    { kind: 'watermark', beforeMs: T + 60_000 },
    { kind: 'settle', ...branch, action: 'commit', by: 'ann', reason: 'paid', evidence: '{"guarded":true}', atMs: T },
    { kind: 'settled', ...branch, found: 'committed' },
  ])
  expect(ledger.settlements).toMatchObject([{ standing: 'undecided' }])
})
