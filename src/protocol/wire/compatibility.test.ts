import { expect, test } from 'vitest'
import type { BranchId, ClusterId, Txid } from '../../base/index.ts'
import { convertFor } from './compatibility.ts'
import type { Message, RequestId } from './messages.ts'

const txid = '01a292e4-b113-79c7-a630-bc4b0230660b' as Txid

function commitWith(evidence: string | undefined): Message {
  const branch = { branch: 0 as BranchId, kind: 'local', participant: 'flights', vote: 'commit', evidence } as const
  const ids = { requestId: 1 as RequestId, clusterId: 'trips' as ClusterId, txid }
  return { kind: 'commit', ...ids, timeoutMs: 5, branches: [branch] }
}

test('a side before 1.3 gets evidence without its place and its mark', () => {
  expect(convertFor(2, commitWith('730@7 00000001 0/10 5'))).toEqual(commitWith('730'))
  expect(convertFor(2, commitWith('witness'))).toEqual(commitWith('witness'))
  expect(convertFor(2, commitWith('witness:app.rows+row:app.rows'))).toEqual(commitWith('witness:app.rows'))
  expect(convertFor(2, commitWith('730+row'))).toEqual(commitWith('730'))
  expect(convertFor(2, commitWith(undefined))).toEqual(commitWith(undefined))
  expect(convertFor(3, commitWith('730@7 00000001 0/10 5'))).toEqual(commitWith('730@7 00000001 0/10 5'))
  const traced = { ...commitWith('730@7 00000001 0/10 5'), trace: { traceparent: '00-0a-0b-01' } } as unknown as Message
  expect(convertFor(3, traced)).toEqual(commitWith('730@7 00000001 0/10 5'))
  expect(convertFor(0, traced)).toEqual(commitWith('730'))
  expect(convertFor(4, traced)).toBe(traced)
})

test.each(['prepare', 'decision'])('an older participant gets %s without the leader’s span', (kind) => {
  const traced = { kind, trace: { traceparent: '00-0a-0b-01' } } as unknown as Message
  expect(convertFor(2, traced)).toEqual({ kind })
  expect(convertFor(4, traced)).toBe(traced)
})

test.each(['commit', 'prepare', 'decision'])('before 1.5, %s names a span without its tracestate', (kind) => {
  const traced = { kind, trace: { traceparent: '00-0a-0b-01', tracestate: 'a=1' } } as unknown as Message
  expect(convertFor(4, traced)).toEqual({ kind, trace: { traceparent: '00-0a-0b-01' } })
  expect(convertFor(5, traced)).toBe(traced)
})

test('a coordinator before 1.5 is not sent the branches without a vote', () => {
  const message = { kind: 'inDoubt', requestId: 1, count: 0, branches: [], unvoted: [] } as const
  expect(convertFor(4, message)).toEqual({ kind: 'inDoubt', requestId: 1, count: 0, branches: [] })
  expect(convertFor(5, message)).toBe(message)
})
