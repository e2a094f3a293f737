import { expect, test } from 'vitest'
import { type BranchId, parseTraceContext } from '../../base/index.ts'
import { DecisionSpans } from './decision-spans.ts'
import type { TraceSpan } from './span.ts'

const TRACE = parseTraceContext('00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01')
const remote = (branch: number, participant: string) =>
  ({ branch: branch as BranchId, kind: 'service', participant, vote: undefined, evidence: undefined }) as const

test('a decision is a span of its caller, with each vote and the replication inside', () => {
  const written: TraceSpan[] = []
  let nowMs = 100
  const spans = new DecisionSpans(
    2,
    (span) => written.push(span),
    () => nowMs,
  )
  spans.leading(7)
  const txid = 'a-b' as never
  spans.requested(txid, [remote(0, 'payments'), remote(1, 'stock')], TRACE)
  for (const [branch, atMs] of [
    [0, 104],
    [1, 109],
    [0, 110],
  ] as const) {
    nowMs = atMs
    spans.voted(txid, branch as BranchId, 'commit')
  }
  nowMs = 112
  spans.decided(txid, { kind: 'committed' })
  const decision = written.at(-1)!
  expect(decision).toMatchObject({ name: 'concordat.decision', parentId: 'b7ad6b7169203331', fromMs: 100, toMs: 112 })
  expect(decision.attributes).toMatchObject({
    'concordat.node': 2,
    'concordat.term': 7,
    'concordat.outcome': 'committed',
  })
  const inside = written.slice(0, -1).map(({ name, fromMs, toMs, parentId, attributes }) => {
    expect(parentId).toBe(decision.spanId)
    return [name, attributes['concordat.participant'], fromMs, toMs]
  })
  expect(inside).toEqual([
    ['concordat.vote', 'payments', 100, 104],
    ['concordat.vote', 'stock', 100, 109],
    ['concordat.replicate', undefined, 109, 112],
  ])
})

test('a vote that never came is a span, too', () => {
  const written: TraceSpan[] = []
  const spans = new DecisionSpans(2, (span) => written.push(span))
  spans.requested('a' as never, [remote(0, 'payments')], TRACE)
  spans.decided('a' as never, { kind: 'aborted', reason: 'deadline', participant: 'payments' })
  expect(written[0]).toMatchObject({ name: 'concordat.vote', attributes: { 'concordat.vote': 'none' } })
})

test('requests without a decision do not end the tracing, however many they are', () => {
  const written: TraceSpan[] = []
  const spans = new DecisionSpans(2, (span) => written.push(span))
  for (let count = 0; count <= 10_000; count++) spans.requested(String(count) as never, [], TRACE)
  spans.decided('10000' as never, { kind: 'committed' })
  expect(written).not.toEqual([])
})
