import type { RequestListener } from 'node:http'
import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import express from 'express'
import fastify from 'fastify'
import { Hono } from 'hono'
import knex from 'knex'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { SERIES } from '../../lab/programs/scenarios/streams/streams.ts'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { needsOf } from '../../lab/support/base/tags.ts'
import { PRODUCTS, type Product } from '../../lab/support/databases/products.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { type Clock, silentLogger } from '../../src/base/index.ts'
import { RemoteCoordinators } from '../../src/client/connection/remote-coordinators.ts'
import { type CallOptions, Concordat, currentTransaction, type Transaction } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import type { Joining, JoiningOptions } from '../../src/participant/joining/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import { expiringClock, joiningOf, LoneCoordinator, Places, serve } from './joining.support.ts'

type Handler = () => Promise<unknown>
/** Calls the service, whatever its response says. */
type Call = (tx: Transaction, options?: CallOptions) => Promise<unknown>

const overHttp =
  (url: string): Call =>
  async (tx, options) =>
    (await tx.fetch(url, {}, options)).text()

const overFetch =
  (handle: (request: Request) => Response | Promise<Response>): Call =>
  async (tx, options) => {
    const request = new Request('http://service.invalid/', { headers: await tx.headers(options) })
    const response = await Promise.resolve(handle(request)).catch(() => new Response(null, { status: 500 }))
    tx.joined(response.headers)
  }

const TRANSPORTS: Record<string, (joins: Joining, handler: Handler) => Call | Promise<Call>> = {
  run: (joins, handler) => (tx, options) =>
    tx.call(async ({ ticket, report }) => report((await joins.run(ticket, handler)).report), options),
  node: async (joins, handler) => {
    const listener = joins.node((_, response) =>
      handler().then(
        () => response.end('done'),
        () => response.writeHead(500).end(),
      ),
    )
    return overHttp(await serve(listener as RequestListener))
  },
  express: async (joins, handler) => {
    const app = express().set('env', 'test').use(joins.express())
    app.get('/', (_, response, next) => void handler().then(() => response.json('done'), next))
    return overHttp(await serve(app))
  },
  fastify: async (joins, handler) => {
    const app = fastify()
    await app.register(joins.fastify())
    app.get('/', () => handler().then(() => 'done'))
    await app.ready()
    return overHttp(await serve(app.server))
  },
  hono: (joins, handler) => {
    const app = new Hono().use(joins.hono()).get('/', async (context) => context.text(String(await handler())))
    return overFetch(app.onError((_, context) => context.text('failed', 500)).fetch)
  },
  fetch: (joins, handler) => overFetch(joins.fetch(async () => new Response(String(await handler())))),
}

const FUNCTION =
  'create function audit_now() returns int deterministic begin insert into audit values (1); return 1; end'

const transient = (): Error => Object.assign(new Error('try again'), { retryable: true })

function suite(product: Product): void {
  let places: Places
  let fleet: LoneCoordinator
  let concordat: Concordat
  let joins: Joining
  let mail: Places['mail']
  let attempts: number
  let clock: ReturnType<typeof expiringClock>

  const service = (options: Partial<JoiningOptions> = {}, own?: Clock): Promise<Joining> =>
    joiningOf(
      fleet,
      {
        resources: [mail, places.stock],
        timeoutMaxMs: NEVER_MS,
        logger: { ...silentLogger },
        ...options,
      },
      own,
    )

  /** It writes to the non-transactional table `audit`, which the catalog does not show. */
  const escaping = () => mail.query("call audits('audit')")
  const failingLate = () => places.stock.query('insert into late_failures values (1)')
  const clean = () => mail.query('insert into entries values (?)', [`attempt ${attempts}`])
  const failing =
    (handler: Handler): Handler =>
    async () => {
      await handler()
      throw new Error('sold out')
    }

  async function count(table: string): Promise<number> {
    return ((await places.mailPool!.query(`select * from ${table}`))[0] as unknown[]).length
  }

  function transaction(callback: (tx: Transaction) => Promise<unknown>): Promise<unknown> {
    return concordat.transaction({ attempts: 2 }, (tx) => {
      attempts += 1
      return callback(tx)
    })
  }

  /** Fails its first attempt after the call. */
  function failingOnceAfter(call: Call): Promise<unknown> {
    return transaction(async (tx) => {
      await call(tx)
      if (attempts === 1) throw transient()
    })
  }

  async function ended(): Promise<void> {
    await until('the call has ended', () => joins.openCount === 0)
    await places.quiet()
  }

  async function expectEscape(work: Promise<unknown>, table = 'audit'): Promise<void> {
    expect(await failure(work)).toMatchObject({ code: 'BRANCH_ESCAPED', resources: ['mail'] })
    expect({ attempts, rows: await count(table) }).toEqual({ attempts: 1, rows: 1 })
    await ended()
    expect(await count('audited')).toBe(0)
  }

  async function expectRetry(work: Promise<unknown>): Promise<void> {
    await work
    await ended()
    expect(await places.entries()).toEqual(['attempt 2'])
  }

  beforeAll(async () => {
    // MySQL refuses such a write if it has GTIDs.
    const settings = product.name === 'MySQL' ? { gtid_mode: 'OFF', enforce_gtid_consistency: 'OFF' } : {}
    places = await Places.start((servers) => product.start(servers, { settings }))
    fleet = await LoneCoordinator.start(places)
    mail = places.mail
    for (const sql of [
      'create table audit (id int) engine=myisam',
      'create table audited (id int) engine=innodb',
      `create procedure audits(name text) begin
        insert into audited values (1); set @sql = concat('insert into ', name, ' values (1)'); prepare s from @sql; execute s;
      end`,
    ])
      await places.mailPool!.query(sql)
    await places.stockPool.query(`
      create function fail() returns trigger language plpgsql as $$ begin raise 'failed' using errcode = '40001'; end $$;
      create table late_failures (id int);
      create constraint trigger late after insert on late_failures deferrable initially deferred for each row execute function fail()`)
  })
  afterAll(async () => {
    await fleet.stop()
    await places.close()
  })
  beforeEach(async () => {
    await places.clear()
    for (const table of ['audit', 'audited']) await places.mailPool!.query(`delete from ${table}`)
    attempts = 0
    concordat = new Concordat({
      coordinators: fleet.addresses,
      secret: SECRET,
      timeoutMs: NEVER_MS,
      closeTimeoutMs: 500,
    })
    onTestFinished(() => concordat.close())
    clock = expiringClock()
    joins = await service({}, clock)
  })

  test('P10: a service reports such a write although it has lost its connection', async () => {
    const handler = () => escaping().then(() => mail.query('kill connection_id()'))
    await expectEscape(transaction(await TRANSPORTS.node!(joins, handler)))
  })

  describe.each(Object.entries(TRANSPORTS))('P10: a service behind %s', (_, transport) => {
    test('reports a write that would survive a later abort', async () => {
      await expectEscape(failingOnceAfter(await transport(joins, escaping)))
    })

    test('reports a write that has survived the rollback of its failed call', async () => {
      await expectEscape(transaction(await transport(joins, failing(escaping))))
    })

    test('commits such a write if nothing fails', async () => {
      await transaction(await transport(joins, escaping))
      await ended()
      expect([attempts, await count('audited'), await count('audit')]).toEqual([1, 1, 1])
    })

    test('is called again if its work can be rolled back', async () => {
      await expectRetry(failingOnceAfter(await transport(joins, clean)))
    })

    /** Knex closes the driver's stream only in a later tick. */
    const streaming = (end: (rows: AsyncIterator<unknown>) => unknown) => async () => {
      await clean()
      const db = knex({ client: 'mysql2', connectionPool: mail.pool.pool as never })
      const rows = db.raw(SERIES).stream()[Symbol.asyncIterator]()
      await rows.next()
      await end(rows)
    }

    test('commits if it responds right after leaving a stream', async () => {
      await transaction(
        await transport(
          joins,
          streaming((rows) => rows.return!()),
        ),
      )
      await ended()
      expect(await places.entries()).toEqual(['attempt 1'])
    })

    test('commits nothing if it responds while a stream has a reader', async () => {
      await failure(
        transaction(
          await transport(
            joins,
            streaming(() => {}),
          ),
        ),
      )
      await ended()
      expect(await places.entries()).toEqual([])
    })
  })

  test.each(['plain', 'joined'])(
    'a hook of Fastify that responds keeps a %s request from its handler',
    async (kind) => {
      const handler = vi.fn(async () => 'done')
      const app = fastify()
      await app.register(joins.fastify())
      app.addHook('preHandler', async (_, reply) => {
        await mail.query('select 1')
        reply.code(401).send('denied')
      })
      await app.get('/', handler).ready()
      const url = await serve(app.server)
      let status = 0
      await transaction(async (tx) => {
        status = (await (kind === 'plain' ? fetch(url) : tx.fetch(url, {}, { optional: true }))).status
      })
      expect([status, handler.mock.calls]).toEqual([401, []])
    },
  )

  test.each([
    ['a string', () => 'first'],
    ['a stream', () => Readable.from(['fir', 'st'])],
  ])('a handler of Fastify that sends twice leaves its socket usable: %s', async (_, body) => {
    const app = fastify().addHook('onSend', (_request, _reply, payload) => setTimeout(1, payload))
    await app.register(joins.fastify())
    const sockets: Socket[] = []
    app.get('/', async (request, reply) => {
      sockets.push(request.socket)
      await clean()
      // Without `return`, Fastify sends an empty response too.
      reply.send(body())
    })
    await app.ready()
    await transaction(overHttp(await serve(app.server)))
    await ended()
    expect([await places.entries(), sockets[0]!.destroy().destroyed]).toEqual([['attempt 1'], true])
  })

  describe('P10: the caller learns of a service’s escape', () => {
    const run = (handler: Handler, at = joins) => TRANSPORTS.run!(at, handler) as Call

    test('by a function in a SELECT', async () => {
      const handler = async (): Promise<void> => {
        await mail.query('select 1')
        // It is newer than the branch's survey.
        await outside(() => places.mailPool!.query(FUNCTION))
        await mail.query('select audit_now()')
      }
      await expectEscape(failingOnceAfter(run(handler)))
    })

    test('if the call was optional and failed', async () => {
      await expectEscape(transaction((tx) => run(failing(escaping))(tx, { optional: true }).catch(() => {})))
    })

    test('if an optional call succeeded, but its transport then failed', async () => {
      const send = async ({ ticket, report }: Parameters<Parameters<Transaction['call']>[0]>[0]) => {
        report((await joins.run(ticket, escaping)).report)
        throw new Error('the response is not valid')
      }
      await expectEscape(transaction((tx) => tx.call(send, { optional: true }).catch(() => {})))
    })

    test.each([
      ['the caller', (handler: Handler) => handler],
      ['that service', failing],
      ['its PREPARE', (handler: Handler) => () => handler().then(failingLate)],
    ])('through another service, if %s fails', async (what, wrap) => {
      const hooks: string[] = []
      const middle = await service()
      const forward = async (): Promise<void> => {
        currentTransaction()!.afterRollback(() => void hooks.push('afterRollback'))
        await run(escaping)(currentTransaction()!)
      }
      const call = run(wrap(forward), middle)
      await expectEscape(what === 'its PREPARE' ? transaction(call) : failingOnceAfter(call))
      await until('the other call has ended', () => middle.openCount === 0)
      expect(hooks).toEqual([])
    })

    test('if the report arrives after the attempt has failed', async () => {
      const work = transaction(async (tx) => {
        const request = new Request('http://service.invalid/', { headers: await tx.headers() })
        const response = await joins.fetch(() => escaping().then(() => new Response()))(request)
        tx.afterRollback(() => tx.joined(response.headers))
        throw transient()
      })
      await expectEscape(work)
    })

    test.each<[string, express.RequestHandler]>([
      ['throws after its response', (_, response) => void response.json('done').json('again')],
      ['sends a response that is not valid', (_, response) => void response.end(42)],
    ])('if a handler of Express %s', async (_, respond) => {
      const app = express().set('env', 'test').use(joins.express())
      app.get('/', (_request, _response, next) => void escaping().then(() => next()), respond)
      await expectEscape(failingOnceAfter(overHttp(await serve(app))))
    })

    test('if the response of a fetch handler cannot be copied', async () => {
      await expectEscape(transaction(overFetch(joins.fetch(() => escaping().then(() => Response.error())))))
    })

    test('if another service fails to prepare', async () => {
      const other = run(failingLate)
      await expectEscape(transaction((tx) => run(escaping)(tx).then(() => other(tx, { independent: true }))))
    })

    test('if the service has rolled the call back at its own time limit', async () => {
      await expectEscape(transaction(run(() => escaping().then(clock.expire))))
    })

    test('also if another service has reported an escape of its own', async () => {
      const post = mysql(places.mailPool!, { name: 'post' })
      const other = await service({ resources: [post] })
      const work = transaction(async (tx) => {
        await run(escaping)(tx)
        await run(
          failing(() => post.query("call audits('audit')")),
          other,
        )(tx)
      })
      const { code, resources } = (await failure(work)) as { code: string; resources: string[] }
      expect([code, resources.toSorted()]).toEqual(['BRANCH_ESCAPED', ['mail', 'post']])
      await ended()
    })

    test('and names no other database of the call', async () => {
      const handler = () => places.stock.query("insert into entries values ('service')").then(escaping)
      await expectEscape(failingOnceAfter(run(handler)))
    })

    test('so outcome() does not answer aborted, also after a lost commit request', async () => {
      const lost = vi.spyOn(RemoteCoordinators.prototype, 'commit').mockRejectedValue(new Error('no answer'))
      onTestFinished(() => lost.mockRestore())
      const { code, txid } = (await failure(transaction(run(escaping)))) as { code: string; txid: string }
      expect(code).toBe('TXN_OUTCOME_UNKNOWN')
      await concordat.outcome(txid)
      await ended()
      expect([await count('audited'), await count('audit'), await concordat.outcome(txid)]).toEqual([0, 1, 'unknown'])
    })

    test('but not of a write to a temporary table', async () => {
      const handler = async (): Promise<void> => {
        if (product.name === 'MariaDB') {
          await mail.query('create temporary table scratch (id int) engine=memory')
          await mail.query('insert into scratch values (1)')
        }
        await mail.query('select * from audit')
        await clean()
      }
      await expectRetry(failingOnceAfter(run(handler)))
    })

    if (product.name === 'MariaDB')
      test('in an Aria table, which rules out savepoints even if it is only read', async () => {
        await places.mailPool!.query('create table aria (id int) engine=aria')
        await expectRetry(failingOnceAfter(run(() => mail.query('select * from aria').then(clean))))
        attempts = 0
        await expectEscape(failingOnceAfter(run(() => mail.query("call audits('aria')"))), 'aria')
      })
  })
}

// How a service reports an escape does not depend on the server. test/ambient shows how each server reveals one.
for (const product of PRODUCTS) {
  const tags = ['slow', ...needsOf(product.name), ...(product.name === 'MySQL' ? ['long'] : [])]
  describe(product.name, { tags }, () => suite(product))
}
