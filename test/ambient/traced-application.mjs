import { createRequire } from 'node:module'
import { context, trace } from '@opentelemetry/api'
import { MySQL2Instrumentation } from '@opentelemetry/instrumentation-mysql2'
import { PgInstrumentation } from '@opentelemetry/instrumentation-pg'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { instrumentPostgresJsSql } from '@sentry/server-utils'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'

/*
 * Books in every database, as an application does whose drivers are wrapped by a tracing library, and prints what came of it.
 * Drivers are loaded after the libraries, which patch them while they are loaded.
 */

const { tracer, urls, dataDir, key } = JSON.parse(process.argv[2])
const require = createRequire(import.meta.url)
const spans = new InMemorySpanExporter()

/** The real packages, with the options that change what the driver is given. */
function withOpenTelemetry() {
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] }))
  const options = { addSqlCommenterCommentToQueries: true, enableTraceContextPropagation: true }
  for (const instrumentation of [new PgInstrumentation(options), new MySQL2Instrumentation(options)]) {
    instrumentation.enable()
  }
}

/** As Datadog's tracer does: a text becomes an object, an object's text is changed, and the queued query's callback is replaced. */
function likeDatadog() {
  const { Client } = require('pg')
  const { query } = Client.prototype
  const originals = new WeakMap()
  Client.prototype.query = function (...args) {
    const given = typeof args[0] === 'object' ? args[0] : { text: args[0] }
    if (!originals.has(given)) originals.set(given, given.text)
    if (Object.getOwnPropertyDescriptor(given, 'text')?.writable)
      given.text = `/*dddbs='test'*/ ${originals.get(given)}`
    const result = query.apply(this, [given, ...args.slice(1)])
    const queued = this._queryQueue.at(-1) ?? this._activeQuery
    const { callback } = queued
    queued.callback = (...answer) => callback(...answer)
    return result
  }
}

if (tracer === 'opentelemetry') withOpenTelemetry()
if (tracer === 'datadog') likeDatadog()
const pg = require('pg')
const mysql2 = require('mysql2')
const postgresJs = require('postgres').default

const plainSql = postgresJs(urls.second, { max: 2, onnotice: () => {} })
const sql = tracer === 'sentry' ? instrumentPostgresJsSql(plainSql, { requireParentSpan: false }) : plainSql
const pool = new pg.Pool({ connectionString: urls.first, max: 2 })
const first = postgres(pool, { name: 'first' })
const second = postgres(sql, { name: 'second' })
const eastPool = urls.east && mysql2.createPool({ uri: urls.east, connectionLimit: 2 })
const east = eastPool && mysql(eastPool.promise(), { name: 'east' })

const concordat = await Concordat.embedded({ data: dataDir, resources: [first, second, ...(east ? [east] : [])] })
const named = { name: 'noted', text: 'select what from notes where what = $1', values: [key] }

async function book() {
  // The driver leaves a callback in this object, outside of the transaction.
  await first.query(named)
  await concordat.transaction(async () => {
    await first.query('insert into notes values ($1)', [key])
    await second.sql`insert into notes values (${key})`
    await east?.query('insert into notes values (?)', [key])
    await east?.execute('select what from notes where what = ?', [key])
    await first.query(named)
    await new Promise((resolve, reject) =>
      first.query('select 1', (error, result) => (error ? reject(error) : resolve(result))),
    )
  })
  const refused = await concordat
    .transaction(() => first.query('insert into notes values ($1, 2)', [key]))
    .catch(({ code }) => code)
  await concordat.transaction(() => first.query('select 1'))
  return refused
}

let outcome
try {
  outcome = { refused: await context.with(context.active(), book) }
} catch (error) {
  outcome = { error: `${error.code}: ${error.message}` }
}
const traced = spans
  .getFinishedSpans()
  .map(({ attributes }) => attributes['db.query.text'] ?? attributes['db.statement'])
console.log(JSON.stringify({ ...outcome, traced: traced.filter((text) => text?.startsWith('insert')).length }))
await concordat.close()
await Promise.all([pool.end(), plainSql.end(), eastPool?.promise().end()])
