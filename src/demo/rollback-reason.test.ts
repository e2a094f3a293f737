import { expect, test } from 'vitest'
import { makeTxid } from '../base/index.ts'
import { TransactionAbortedError } from '../client/index.ts'
import { KvError } from '../databases/kv/index.ts'
import { rollbackReason } from './rollback-reason.ts'

const kvError = (code: string) =>
  new KvError('payments', { code, message: 'it names a txid', retryable: true } as never)

test('the reason for a rollback is in plain words', () => {
  const details = { txid: makeTxid(1, new Uint8Array(10)), reason: 'votedAbort', retryable: true } as const
  expect(rollbackReason(new TransactionAbortedError('no', details))).toBe('a company voted to abort')
  expect(rollbackReason(kvError('KV_BRANCH_LOST'))).toBe('the key-value store lost its branch before the vote')
  const unreported = new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } })
  expect(rollbackReason(unreported)).toBe('a service could not be reached')
})

test('an error that the demo does not expect keeps its code', () => {
  expect(rollbackReason(kvError('KV_INVALID'))).toBe('an unexpected error (KV_INVALID)')
})
