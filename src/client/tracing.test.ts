import { context, type Tracer, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { MemoryResource } from '../../lab/support/client/memory-resource.ts'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { BranchEscapedError } from '../databases/sql/index.ts'
import { Concordat, type Transaction } from './index.ts'

const exporter = new InMemorySpanExporter()
const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
const tracer: Tracer = provider.getTracer('test')
let coordinators: ScriptedCoordinators
let concordat: Concordat

beforeAll(() => void context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable()))
afterAll(() => context.disable())
beforeEach(() => {
  exporter.reset()
  coordinators = new ScriptedCoordinators()
  concordat = Concordat.over(coordinators, { tracer })
  return () => concordat.close()
})

/** Each span with the names of those inside it, and what it says of itself. */
function tree(parent?: ReadableSpan): unknown[] {
  return exporter
    .getFinishedSpans()
    .filter((span) => span.parentSpanContext?.spanId === parent?.spanContext().spanId)
    .sort((a, b) => a.startTime[0] - b.startTime[0] || a.startTime[1] - b.startTime[1])
    .map((span) => {
      const { 'concordat.txid': txid, ...about } = span.attributes
      expect(txid === undefined).toBe(span.name === 'work')
      return [span.name, ...Object.values(about), ...(span.status.code === 2 ? ['failed'] : []), ...tree(span)]
    })
}

async function workIn(tx: Transaction, ...databases: MemoryResource[]): Promise<void> {
  for (const database of databases) await tx.enlist(database)
  await tracer.startActiveSpan('work', async (span) => span.end())
}

test('a transaction is a span, with the callback’s work and each step inside', async () => {
  const databases = [new MemoryResource('flights'), new MemoryResource('hotels')]
  await concordat.transaction((tx) => workIn(tx, ...databases))
  expect(tree()).toEqual([
    [
      'concordat.transaction',
      'committed',
      ['work'],
      ['concordat.prepare', 'flights'],
      ['concordat.prepare', 'hotels'],
      ['concordat.decide'],
      ['concordat.commit'],
    ],
  ])
  const { traceId, spanId } = exporter
    .getFinishedSpans()
    .find(({ name }) => name === 'concordat.decide')!
    .spanContext()
  expect(coordinators.commits[0]?.trace, 'the coordinators’ spans go inside').toEqual({
    traceparent: `00-${traceId}-${spanId}-01`,
  })
})

test('a refused PREPARE says where the transaction failed and why', async () => {
  const hotels = new MemoryResource('hotels')
  hotels.prepareBranch = (branch) => {
    branch.onPrepare = () => ({ kind: 'abort', cause: new Error('the room is taken') })
  }
  await expect(concordat.transaction((tx) => workIn(tx, new MemoryResource('flights'), hotels))).rejects.toThrow(
    'taken',
  )
  expect(tree()).toEqual([
    [
      'concordat.transaction',
      'votedAbort',
      'aborted',
      'failed',
      ['work'],
      ['concordat.prepare', 'flights'],
      ['concordat.prepare', 'hotels', 'failed'],
      ['concordat.rollback'],
    ],
  ])
})

test('one database commits alone', async () => {
  await concordat.transaction((tx) => workIn(tx, new MemoryResource('flights')))
  expect(tree()).toEqual([['concordat.transaction', 'committed', ['work'], ['concordat.commit', 'flights']]])
})

test('an error of the callback is recorded, and a transaction without an answer is unknown', async () => {
  await expect(concordat.transaction(() => Promise.reject(new Error('sold out')))).rejects.toThrow('sold out')
  const [failed] = exporter.getFinishedSpans()
  expect(failed!.events[0]!.attributes).toMatchObject({ 'exception.message': 'sold out' })
  exporter.reset()
  coordinators.onCommit = () => Promise.reject(new Error('no answer'))
  await expect(
    concordat.transaction((tx) => workIn(tx, new MemoryResource('flights'), new MemoryResource('hotels'))),
  ).rejects.toMatchObject({ code: 'TXN_OUTCOME_UNKNOWN' })
  expect((tree()[0] as unknown[]).slice(0, 3)).toEqual(['concordat.transaction', 'unknown', 'failed'])
  expect(tree()[0]).toContainEqual(['concordat.decide', 'failed'])
})

test('P10: a transaction whose branch has escaped is unknown, not aborted', async () => {
  const ended = concordat.transaction(async (tx) => {
    const branch = await tx.enlist(new MemoryResource('flights'))
    branch.poisonedBy = new BranchEscapedError(branch.gid)
  })
  await expect(ended).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
  expect((tree()[0] as unknown[]).slice(0, 3)).toEqual(['concordat.transaction', 'unknown', 'failed'])
})

test('anything but a tracer is refused at once', () => {
  expect(() => Concordat.over(coordinators, { tracer: trace as never })).toThrow('trace.getTracer')
})

test('a span records an error without its credentials', async () => {
  await concordat.transaction(() => Promise.reject(new Error('GET /pay?id=7&token=hunter2 failed'))).catch(() => {})
  const events = exporter.getFinishedSpans().flatMap((span) => span.events)
  expect(events).toMatchObject([{ attributes: { 'exception.message': 'GET /pay?id=7&token=*** failed' } }])
  expect(JSON.stringify(events)).not.toContain('hunter2')
})
