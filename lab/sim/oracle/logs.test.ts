import { expect, test } from 'vitest'
import { type IssuerId, issueTxid, makeTxid } from '../../../src/base/index.ts'
import type { LedgerCommand } from '../../../src/coordinator/ledger/index.ts'
import { LogHistory } from './log-history.ts'
import type { LogChecks } from './logs.ts'
import { checksFailedBy } from './planted.ts'

const ISSUER = 7 as IssuerId
const TXID = issueTxid(1_000, ISSUER, 0)
const CLAIM: LedgerCommand = { kind: 'claim', issuer: ISSUER, fromMs: 1_000, beforeMs: 1_200 }
const COMMIT: LedgerCommand = { kind: 'commit', txid: TXID, branches: [] }
const ABORT: LedgerCommand = { kind: 'aborted', txid: TXID, reason: 'presumed', participant: undefined, branches: [] }
const WATERMARK: LedgerCommand = { kind: 'watermark', beforeMs: 1_001 }

type LogWith = (records: readonly LedgerCommand[], log?: LogHistory) => LogHistory

function failedBy(history: (logWith: LogWith, checks: LogChecks) => void): readonly string[] {
  return checksFailedBy(({ logs }) => {
    const logWith: LogWith = (records, log = new LogHistory('log')) => {
      logs.add(log)
      for (const record of records) logs.append(log, record)
      return log
    }
    history(logWith, logs)
  })
}

test('a log may decide, answer and forget a transaction that was claimed in it', () => {
  const failed = failedBy((logWith, checks) => {
    const log = logWith([CLAIM, COMMIT, ABORT, WATERMARK])
    checks.prepared(TXID)
    checks.resolves(log, TXID, 'committed')
    checks.answered(log, TXID, 'forgotten')
    checks.answered(logWith([]), TXID, 'unknown')
    checks.told(TXID, 'committed')
  })
  expect(failed).toEqual([])
})

test.each([
  ['no claim', []],
  ['the claim of another issuer', [{ ...CLAIM, issuer: 8 as IssuerId }]],
  [
    'claims around it',
    [
      { ...CLAIM, fromMs: 900, beforeMs: 1_000 },
      { ...CLAIM, fromMs: 1_001 },
    ],
  ],
])('P9: a log with %s does not judge a transaction', (_, claims) => {
  expect(failedBy((logWith) => logWith([...claims, COMMIT]))).toEqual(['P9'])
  expect(failedBy((logWith) => logWith([...claims, ABORT]))).toEqual(['P9'])
  expect(failedBy((logWith, checks) => checks.resolves(logWith([...claims, WATERMARK]), TXID, 'aborted'))).toEqual([
    'P9',
  ])
})

test('P9: a legacy transaction belongs to the log against which it was begun', () => {
  const txid = makeTxid(1_000, new Uint8Array(10))
  const home = new LogHistory('home')
  home.beginLegacy(txid)
  expect(failedBy((logWith) => logWith([{ ...COMMIT, txid }], home))).toEqual([])
  expect(failedBy((logWith) => logWith([{ ...COMMIT, txid }]))).toEqual(['P9'])
})

test('P2, P9: a log does not decide a transaction that another one has decided, even if both have its claim', () => {
  const afterCommit = (record: LedgerCommand): readonly string[] =>
    failedBy((logWith) => [logWith([CLAIM, COMMIT]), logWith([CLAIM, record])])
  expect([afterCommit(COMMIT), afterCommit(ABORT)]).toEqual([['P9'], ['P9', 'P2']])
})

test('P9: a copy with a guard inherits only the transactions behind its watermark', () => {
  const forgets = (records: readonly LedgerCommand[], isGuarded: boolean): readonly string[] =>
    failedBy((logWith, checks) =>
      checks.answered(logWith([WATERMARK], logWith(records).copy('copy', isGuarded)), TXID, 'forgotten'),
    )
  expect([forgets([CLAIM], false), forgets([CLAIM, WATERMARK], true), forgets([CLAIM], true)]).toEqual([[], [], ['P9']])
})

test('P5, P8: an answer needs its record', () => {
  const answers = (heard: 'aborted' | 'forgotten' | 'committed'): readonly string[] =>
    failedBy((logWith, checks) => checks.answered(logWith([CLAIM]), TXID, heard))
  expect([answers('aborted'), answers('forgotten'), answers('committed')]).toEqual([['P5'], ['P5'], ['P8']])
})

test('P8: a record behind the watermark decides nothing', () => {
  const failed = failedBy((logWith, checks) => {
    logWith([CLAIM, WATERMARK, COMMIT])
    checks.told(TXID, 'committed')
  })
  expect(failed).toEqual(['P8'])
})

test('P7: a prepared branch needs a log that owns it', () => {
  expect(failedBy((_, checks) => checks.prepared(TXID))).toEqual(['P7'])
})
