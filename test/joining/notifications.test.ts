// PostgreSQL does not reveal a function's notification, and a branch that calls one may seem to have only read.
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat, Tenants, type Transaction } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Joining } from '../../src/participant/joining/index.ts'
import { until } from '../support/waiting.support.ts'
import { joiningOf, LoneCoordinator, Places } from './joining.support.ts'

const ANNOUNCE = `create function announce(text) returns void language sql as $$ select pg_notify('news', $1) $$`
/** `refused` fails at the commit, and takes long enough for a reader to vote first. */
const ORDERS = `
  create table orders (what text);
  create function checks() returns trigger language plpgsql as $$ begin
    perform pg_sleep(0.05);
    if new.what like '%refused' then raise check_violation; end if;
    return null;
  end $$;
  create constraint trigger checks after insert on orders initially deferred for each row execute function checks()`
const LOST = expect.stringMatching(/"stock".*notification/)

describe("a function's notification", { tags: ['slow'] }, () => {
  const logger = { ...silentLogger, warn: vi.fn() }
  const options = { timeoutMs: NEVER_MS, secret: SECRET, logger }
  /** For each notification, whether its order was visible when it arrived. */
  const received = new Map<string, Promise<boolean>>()
  let places: Places
  let fleet: LoneCoordinator
  let listener: pg.Client
  let shopPool: pg.Pool
  let stock: Places['stock']
  let shop: Places['stock']

  beforeAll(async () => {
    places = await Places.start()
    stock = places.stock
    await stock.query(ANNOUNCE)
    await stock.query('create database shop')
    const url = Object.assign(new URL(places.stockUrl), { pathname: '/shop' }).href
    fleet = await LoneCoordinator.start(places, {
      resources: [...places.configured, { name: 'shop', kind: 'postgres', url }],
    })
    shopPool = new pg.Pool({ connectionString: url })
    shop = postgres(shopPool, { name: 'shop' })
    await shop.query(ORDERS)
    const isVisible = async (what: string) =>
      (await shopPool.query('select from orders where what = $1', [what])).rowCount === 1
    listener = new pg.Client({ connectionString: places.stockUrl })
    listener.on('notification', ({ payload = '' }) => received.set(payload, isVisible(payload)))
    await listener.connect()
    await listener.query('listen news')
  })
  afterAll(async () => {
    await Promise.all([listener.end(), shopPool.end(), fleet.stop()])
    await places.close()
  })

  const announce = (what: string) => stock.query('select announce($1)', [what])

  const call = (tx: Transaction, joins: Joining, handler: () => unknown) =>
    tx.call(async ({ ticket, report }) => report((await joins.run(ticket, handler)).report))

  async function expectOnlyCommitted(
    name: string,
    concordat: Concordat,
    read: (what: string, tx: Transaction) => unknown,
  ) {
    onTestFinished(() => concordat.close())
    logger.warn.mockClear()
    const order = (what: string) =>
      concordat.transaction(async (tx) => {
        await read(what, tx)
        await shop.query('insert into orders values ($1)', [what])
      })
    await expect(order(`${name} refused`)).rejects.toMatchObject({ code: 'TXN_ABORTED' })
    await places.quiet()
    await order(name)
    // Notifications arrive in the order of their commits.
    await until('the notification has arrived', () => received.has(name))
    expect(received.has(`${name} refused`)).toBe(false)
    await places.quiet()
  }

  const MODES = {
    coordinators: () => new Concordat({ ...options, coordinators: fleet.addresses }),
    'a deciding writer': () => new Concordat({ ...options, decideIn: shop, resources: [shop, stock], create: true }),
    'a list in decideIn': () =>
      new Concordat({ ...options, decideIn: [stock, shop], keepMs: 2 * NEVER_MS, create: true }),
  }

  test.for(Object.entries(MODES))('follows the commit of the other database, with %s', async ([name, open]) => {
    await expectOnlyCommitted(name, open(), announce)
    expect(await received.get(name)).toBe(true)
    expect(logger.warn).not.toHaveBeenCalledWith(expect.anything(), LOST)
  })

  test.for(Object.entries(MODES))('arrives if every branch only reads, with %s', async ([name, open]) => {
    const concordat = open()
    onTestFinished(() => concordat.close())
    await concordat.transaction(() => Promise.all([announce(`readers ${name}`), shop.query('select')]))
    await until('the notification has arrived', () => received.has(`readers ${name}`))
    await places.quiet()
  })

  test('of the deciding database is part of the decision', () =>
    expectOnlyCommitted(
      'deciding reader',
      new Concordat({ ...options, decideIn: stock, resources: [shop], create: true }),
      announce,
    ))

  test('of a tenant follows the commit of the other database', async () => {
    const open = (name: string) => postgres(new pg.Pool({ connectionString: places.stockUrl, max: 1 }), { name })
    const tenants = new Tenants({ open, servers: [shop], connectionsMax: 2, idleMs: 1 })
    onTestFinished(() => tenants.close())
    const concordat = new Concordat({ ...options, decideIn: shop, resources: [tenants], create: true })
    const name = new URL(places.stockUrl).pathname.slice(1)
    await expectOnlyCommitted('tenant', concordat, async (what) =>
      (await tenants.get(name)).query('select announce($1)', [what]),
    )
    expect(await received.get('tenant')).toBe(true)
    expect(logger.warn).not.toHaveBeenCalledWith(expect.anything(), expect.stringContaining('notification'))
  })

  test('P10: fails a joined call, which cannot wait for the outcome, and is not delivered', async () => {
    const joins = await joiningOf(fleet, { resources: [stock], logger })
    const concordat = MODES.coordinators()
    onTestFinished(() => concordat.close())
    const work = concordat.transaction((tx) => call(tx, joins, () => announce('joined')))
    await expect(work).rejects.toMatchObject({ reason: 'votedAbort', message: expect.stringContaining('NOTIFY') })
    await announce('after joined')
    await until('the later notification has arrived', () => received.has('after joined'))
    expect(received.has('joined')).toBe(false)
  })

  test('does not hide why its branch could not be checked', async () => {
    const concordat = MODES.coordinators()
    onTestFinished(() => concordat.close())
    await stock.query('create role restricted')
    await concordat.transaction(() => Promise.all([announce('allowed'), shop.query('select')]))
    await stock.query('revoke execute on function query_to_xml from public')
    onTestFinished(async () => void (await stock.query('grant execute on function query_to_xml to public')))
    const reading = concordat.transaction(() =>
      Promise.all([stock.query('set local role restricted'), shop.query('select')]),
    )
    await expect(reading).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: { code: '42501' } })
  })

  test('causes a warning if its session is lost after the vote', async () => {
    const concordat = MODES.coordinators()
    onTestFinished(() => concordat.close())
    logger.warn.mockClear()
    await shop.query(`create table cuts (pid int);
      create function cut() returns trigger language plpgsql as $$ begin
        while not exists (select from pg_stat_get_activity(new.pid) where query not like '%announce%' and state = 'idle in transaction') loop
          perform pg_stat_clear_snapshot(), pg_sleep(0.01);
        end loop;
        perform pg_terminate_backend(new.pid), pg_sleep(0.05);
        return null;
      end $$;
      create constraint trigger cut after insert on cuts initially deferred for each row execute function cut()`)
    await concordat.transaction(async () => {
      const { rows } = await stock.query("select announce('lost'), pg_backend_pid() as pid")
      await shop.query('insert into cuts values ($1)', [rows[0].pid])
    })
    expect(logger.warn).toHaveBeenCalledWith(expect.anything(), LOST)
  })
})
