// @module-tag slow
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { context, createTraceState } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import {
  InMemorySpanExporter,
  ParentBasedSampler,
  SamplingDecision,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace'
import pg from 'pg'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type BranchId, makeGid } from '../../src/base/index.ts'
import { Concordat, service } from '../../src/client/index.ts'
import { httpParticipant } from '../../src/exports/http.ts'
import { kv } from '../../src/exports/kv.ts'
import { instrument } from '../../src/exports/otel.ts'
import { participant } from '../../src/exports/participant.ts'
import { postgres } from '../../src/exports/postgres.ts'
import { serve } from '../joining/joining.support.ts'
import { KvProcess } from '../participants/key-value.support.ts'
import { asCluster, newTxid } from '../support/decisions.support.ts'
import { testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

const TRACESTATE = 'ot=th:8,shop=7'

interface OtlpSpan {
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string | undefined
  readonly traceState?: string | undefined
  readonly name: string
  readonly startTimeUnixNano?: string
  readonly endTimeUnixNano?: string
}

/** An HTTP server that keeps the spans that it gets, as a collector does. */
async function collector(): Promise<{ readonly url: string; readonly spans: OtlpSpan[] }> {
  const spans: OtlpSpan[] = []
  const url = await serve(async (request, response) => {
    const { resourceSpans } = (await json(request)) as {
      resourceSpans: { scopeSpans: { spans: OtlpSpan[] }[] }[]
    }
    spans.push(...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans)))
    response.writeHead(200, { 'content-type': 'application/json' }).end('{}')
  })
  return { url: `${url}/v1/traces`, spans }
}

/** OpenTelemetry's SDK in this process. */
function sdk() {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  onTestFinished(() => context.disable())
  const exporter = new InMemorySpanExporter()
  const sampling = { decision: SamplingDecision.RECORD_AND_SAMPLED, traceState: createTraceState(TRACESTATE) }
  const sampler = new ParentBasedSampler({ root: { shouldSample: () => sampling } })
  const tracerProvider = new TracerProvider({ sampler, spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  const reader = new PeriodicExportingMetricReader({
    exporter: new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE),
  })
  onTestFinished(() => reader.shutdown())
  const spans = (): OtlpSpan[] =>
    exporter.getFinishedSpans().map((span) => ({
      ...span.spanContext(),
      traceState: span.spanContext().traceState?.serialize(),
      name: span.name,
      parentSpanId: span.parentSpanContext?.spanId,
    }))
  return { tracerProvider, meterProvider: new MeterProvider({ readers: [reader] }), reader, spans }
}

/** The way from the root to each span. A message that is sent again makes a second span of the same place. */
function paths(spans: readonly OtlpSpan[], parent?: OtlpSpan): string[] {
  const inside = spans.filter(
    (span) => span.parentSpanId === parent?.spanId && span.traceId === (parent ?? span).traceId,
  )
  const all = inside.flatMap((span) => {
    const name = span.name.replace('concordat.', '')
    return [name, ...paths(spans, span).map((path) => `${name} > ${path}`)]
  })
  return (parent?.name === 'concordat.vote' ? [...new Set(all)] : all).sort()
}

test('one trace leads from the application through the leader to services and stores, and recovery has the txid’s', async () => {
  const servers = testServers()
  const database = (await servers.startPostgres()).url()
  const { url, spans } = await collector()
  const own = sdk()
  // After its time limit, the exporter drops spans or sends them twice.
  vi.stubEnv('OTEL_EXPORTER_OTLP_TIMEOUT', '600000')
  onTestFinished(() => void vi.unstubAllEnvs())
  const fleet = await Fleet.prepare({ size: 1 })
  const handlers = (name: string) => {
    const work = () => own.tracerProvider.getTracer('test').startSpan(name).end()
    return {
      name,
      cluster: fleet.cluster,
      journal: join(fleet.directory, name),
      prepare: work,
      commit: work,
      abort: work,
    }
  }
  const savings = await httpParticipant({ ...handlers('savings'), credentials: 'none' })
  fleet.beforeClose(() => savings.close())
  fleet.rewrite(1, {
    traces: { url },
    resources: [{ name: 'flights', kind: 'postgres', url: database }],
    participants: ['payments', 'accounts', { name: 'savings', url: await serve(savings.node()) }],
  })
  fleet.startAll()
  await fleet.leader()
  const payments = await participant({ ...handlers('payments'), coordinators: fleet.addresses })
  const store = await KvProcess.start(fleet, 'accounts', { traces: { url } })
  const accounts = kv({ name: 'accounts', address: store.address, timeoutMs: 120_000 })
  const pool = new pg.Pool({ connectionString: database })
  const flights = postgres(pool, { name: 'flights' })
  const concordat = new Concordat({ coordinators: fleet.addresses })
  onTestFinished(
    async () => void (await Promise.all([concordat.close(), accounts.close(), payments.close(), pool.end()])),
  )
  await pool.query('create table seats (id int)')
  const book = () =>
    concordat.transaction({ timeoutMs: 120_000 }, async (tx) => {
      await flights.query('insert into seats values (1)')
      await accounts.put(tx.txid, 1)
      await payments.work((await tx.enlist(service('payments'))).ticket(), () => {})
      await savings.work((await tx.enlist(service('savings'))).ticket(), () => {})
    })

  await book()
  onTestFinished(instrument(own))
  await book()
  const dead = newTxid()
  const gid = makeGid(asCluster(fleet.cluster), dead, 0 as BranchId)
  await pool.query(`begin; insert into seats values (2); prepare transaction '${gid}'`)

  const leader = 'transaction > decide > decision'
  const tree = [
    ...[
      'transaction',
      'transaction > prepare',
      'transaction > decide',
      'transaction > commit',
      leader,
      `${leader} > replicate`,
    ],
    ...['vote', 'vote > prepare', 'commit'].flatMap((path) => Array(3).fill(`${leader} > ${path}`)),
    ...['payments', 'savings'].flatMap((name) => [
      `${leader} > vote > prepare > ${name}`,
      `${leader} > commit > ${name}`,
    ]),
  ]
  await expect
    .poll(() => paths([...own.spans(), ...spans]).filter((path) => path.startsWith('transaction')))
    .toEqual(tree.sort())
  const { traceId } = own.spans().find(({ name }) => name === 'concordat.transaction')!
  const traced = [...own.spans(), ...spans].filter((span) => span.traceId === traceId)
  expect(traced.filter(({ traceState }) => traceState !== TRACESTATE)).toEqual([])
  const [decision, ...others] = spans.filter(({ name }) => name === 'concordat.decision')
  expect(others, 'a transaction that is not sampled has no spans').toEqual([])
  expect(BigInt(decision!.endTimeUnixNano!)).toBeGreaterThan(BigInt(decision!.startTimeUnixNano!))
  await until('the recovery has a span', () =>
    spans.some(({ name, traceId }) => name === 'concordat.recover' && traceId === dead.replaceAll('-', '')),
  )

  const { resourceMetrics } = await own.reader.collect()
  const dataPoints = [{ attributes: { 'concordat.outcome': 'committed' }, value: { count: 1 } }]
  expect(resourceMetrics.scopeMetrics[0]?.metrics).toMatchObject([
    { descriptor: { name: 'concordat.client.transaction.duration' }, dataPoints },
    { descriptor: { name: 'concordat.client.in_doubt.duration' }, dataPoints },
  ])
})
