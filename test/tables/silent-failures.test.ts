// @module-tag slow
// What happens to sagas, the outbox and the inbox when an administrator changes their tables or their user.
import { Registry } from 'prom-client'
import { describe, expect, onTestFinished, test } from 'vitest'
import { describeEach, perDialect } from '../../lab/support/base/tags.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { Refused, type SagaFunction, StoredSagas } from '../../src/workflows/saga/index.ts'
import { openShop } from './administered-shop.support.ts'

const { measureSagas } = await import('../../examples/sagas/metrics.mjs' as string)
const { measureOutboxes } = await import('../../examples/messages/metrics.mjs' as string)

const HIDDEN = /row-level security may hide rows/

function metricsOf(measure: (registers: readonly Registry[]) => void): Promise<string> {
  const registry = new Registry()
  measure([registry])
  return registry.metrics()
}

describeEach(
  ['pg', 'postgres.js', 'MariaDB', 'MySQL'].map((driver) => ({ driver })),
  ({ driver }) => perDialect(driver),
)('over $driver', ({ driver }) => {
  test('everything continues after the tables were emptied or recreated, also in a new process', async () => {
    const shop = await openShop(driver)
    const order = shop.deploy((saga) => saga.step('ship', () => 'shipped'))
    await Promise.all([shop.events.start(), order.all.start()])
    const drop = () => shop.each((table) => `DROP TABLE ${table}`)
    const changes = [
      async () => {},
      () => shop.each((table) => `TRUNCATE TABLE ${table}${driver.startsWith('p') ? ' RESTART IDENTITY' : ''}`),
      // As a dump of the schema does, without the rows that hold the versions.
      () => drop().then(() => shop.admin(shop.schema.replace(/^INSERT.*/gm, ''))),
    ]
    for (const [round, change] of changes.entries()) {
      await change()
      await shop.grant()
      await shop.send(round)
      await expect.poll(() => shop.admin('SELECT 1 FROM outbox')).toEqual([])
      expect(await order.run('1', {}, { waitMs: 120_000 })).toBe('shipped')
      expect(await shop.billing.once('1', () => {})).toBe(true)
    }
    await shop.events.close()
    await shop.admin('DELETE FROM outbox_meta')
    await Promise.all([shop.newOutbox().start(), shop.deploy(() => {}).all.start()])
    await shop.send(3)
    await expect.poll(() => shop.published).toEqual([0, 1, 2, 3])
    expect(await shop.doctor()).toEqual([])
  })

  test('a user that loses its privileges is reported once, uses up no attempts, and continues after the grant', async () => {
    const shop = await openShop(driver)
    // MySQL applies a change of a table's privileges to open sessions too.
    const revoke = (what: string, table: string) => shop.admin(`REVOKE ${what} ON ${shop.on(table)} FROM ${shop.user}`)
    let attempts = 0
    const order = shop.deploy((saga) => saga.step('ship', () => ++attempts, { attempts: 1 }))
    await Promise.all([revoke('INSERT', 'saga_step'), revoke('DELETE', 'outbox')])
    await Promise.all([
      shop.events.start(),
      order.all.start(),
      outside(() => order.begin('1', {})),
      outside(() => order.begin('2', {})),
    ])
    await shop.send(1)
    await expect.poll(() => attempts).toBeGreaterThan(5)
    await expect.poll(() => shop.logged(/outbox.*denied/)).toHaveLength(1)
    await shop.afterTicks(500, 5)
    expect([shop.logged(/outbox.*denied/), shop.logged(/step ship.*denied/), shop.published]).toMatchObject(
      Array(3).fill({ length: 1 }),
    )
    expect(await shop.doctor()).toEqual(
      expect.arrayContaining([
        expect.stringMatching(/^workflowPrivileges: This user lacks DELETE on outbox\./),
        expect.stringMatching(/^workflowPrivileges: This user lacks INSERT on saga_step\./),
      ]),
    )
    await shop.grant()
    await expect.poll(async () => [await shop.stateOf('1'), await shop.stateOf('2')]).toEqual(['done', 'done'])
    await expect.poll(() => shop.events.counts()).toEqual({ pending: 0, setAside: 0, oldestMs: 0 })

    await revoke('SELECT', 'saga')
    await expect.poll(() => shop.logged(/runner.*denied/)).toHaveLength(1)
    await shop.afterTicks(1_000, 4)
    expect(shop.logged(/runner.*denied/)).toHaveLength(1)
    expect(await metricsOf((to) => measureSagas(order.all, to))).toContain('concordat_sagas_readable 0')
  })

  test('sagas of a version that was rolled back are reported, but not those of a rolling deploy', async () => {
    const shop = await openShop(driver)
    const code: SagaFunction<unknown, unknown> = (saga) =>
      saga.id === 'sleeps' ? saga.sleep(1_800_000) : saga.event('paid')
    const [older, newer] = [shop.deploy(code, { version: 1 }), shop.deploy(code, { version: 2 })]
    await older.all.start()
    // The web servers are deployed first.
    for (const id of ['sleeps', 'told', 'waits']) await outside(() => newer.begin(id, {}))
    await shop.admin('UPDATE saga SET changed_ms = changed_ms - 9000')
    expect(await older.all.stranded()).toEqual([])
    await newer.all.start()
    await expect.poll(() => newer.all.counts()).toMatchObject([{ state: 'waiting', count: 3 }])
    await newer.all.close()
    // As its runner would have done after 30 s.
    await shop.admin("DELETE FROM saga_event WHERE id = 'waits' AND event = '#wake'")
    // Version 2 is still announced, as by a process that has no free slot, or that restarts.
    await shop.admin("UPDATE saga_runner SET seen_ms = seen_ms + 1800000 WHERE id LIKE '#code%:2'")
    await outside(() => older.tell('told', 'paid'))
    await shop.admin("UPDATE saga SET changed_ms = changed_ms - 600000 WHERE id = 'told'")
    await shop.afterTicks(3_000, 3)
    expect([await older.all.stranded(), await shop.doctor(), shop.logged(/version/)]).toEqual([[], [], []])

    await shop.age(2)
    await expect
      .poll(() => shop.logged(/version 2 of the code, but the running processes have version 1/))
      .toHaveLength(1)
    const summary = '2 sagas "order" wait for version 2 of the code, but the running processes have version 1.'
    expect(await shop.doctor()).toEqual([`sagasStranded: ${summary}`])
    expect(await metricsOf((to) => measureSagas(older.all, to))).toContain(
      'concordat_stranded_sagas{saga="order",version="2"} 2',
    )
    const stored = await StoredSagas.at(shop.url, 'saga')
    onTestFinished(() => stored.close())
    expect(await stored.find('order', 'sleeps')).toMatchObject({ version: 2, stranded: { count: 1 } })
    expect(await stored.find('order', 'waits')).toMatchObject({ version: 2, stranded: undefined })
    await shop.afterTicks(3_000, 2)
    expect(shop.logged(/version 2 of the code, but the running/)).toHaveLength(1)

    // A runner of the previous release announces nothing, but owns a saga of version 2.
    await shop.admin(`INSERT INTO saga_runner VALUES ('previous.n', 9000000000000);
      UPDATE saga SET state = 'running', runner = 'previous.n' WHERE id = 'waits'`)
    expect(await older.all.stranded()).toEqual([])
    await shop.admin("DELETE FROM saga_runner WHERE id = 'previous.n'")
    await shop.deploy(code, { version: 3 }).all.start()
    expect(await older.all.stranded()).toEqual([])
    await expect.poll(() => shop.stateOf('sleeps')).toBe('done')
  })
})

describe('under row-level security', () => {
  /** The user may insert rows, but sees none: the one case in which no statement fails. */
  const hide = (table: string): string =>
    `CREATE POLICY adds ON ${table} FOR INSERT WITH CHECK (true); ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY`
  const reveal = (table: string): string => `CREATE POLICY concordat ON ${table} USING (true)`

  test.each([
    ['outbox', 'pg'],
    ['outbox_key', 'postgres.js'],
    ['outbox_meta', 'pg'],
  ])('the outbox reports a hidden %s over %s, and waits', async (table, driver) => {
    const shop = await openShop(driver)
    const { events } = shop
    await events.setAside(await outside(() => events.send({ topic: 'orders', value: 'set aside' })))
    await events.start()
    await shop.admin(hide(table))
    await outside(() => events.send({ topic: 'orders', value: 1 }))
    await expect.poll(() => shop.logged(HIDDEN)).toHaveLength(1)
    await shop.afterTicks(500, 4)
    expect([shop.logged(HIDDEN).length, shop.published]).toEqual([1, []])
    for (const call of [() => events.list(), () => events.delete('other'), () => shop.newOutbox().start()])
      await expect(call()).rejects.toMatchObject({ code: 'MESSAGE_TABLES', message: expect.stringMatching(HIDDEN) })
    expect(await metricsOf((to) => measureOutboxes({ shop: events }, to))).toContain('readable{outbox="shop"} 0')
    expect(await shop.doctor()).toEqual([expect.stringMatching(/^workflowRowsHidden: Row-level security/)])
    await shop.admin(reveal(table))
    await expect.poll(() => shop.published).toEqual([1])
  })

  test('a message that a policy keeps from being deleted is not published over and over', async () => {
    const shop = await openShop('pg')
    await shop.events.start()
    await shop.admin(`CREATE POLICY reads ON outbox FOR SELECT USING (true); ${hide('outbox')}`)
    await shop.send(1)
    await expect.poll(() => shop.logged(HIDDEN)).toHaveLength(1)
    expect(shop.published).toEqual([])
    await shop.ageMessages()
    expect(await shop.doctor(true), 'a user who sees every row').toEqual([expect.stringMatching(/^outboxStopped: 1 /)])
  })

  test.each([
    ['saga', 'pg'],
    ['saga_step', 'pg'],
    ['saga_event', 'postgres.js'],
    ['saga_runner', 'pg'],
  ])('a saga neither repeats a call nor skips a compensation while %s is hidden over %s', async (table, driver) => {
    const shop = await openShop(driver)
    const log: string[] = []
    const order = shop.deploy(async (saga) => {
      await saga.step('seat', () => log.push('seat'), { compensate: () => log.push('free') })
      await saga.call('pay', () => log.push('pay'), { compensate: () => log.push('refund') })
      await saga.event('shipped')
    })
    await order.all.start()
    await outside(() => order.begin('1', {}))
    await expect.poll(() => shop.stateOf('1')).toBe('waiting')
    await shop.admin(`${hide(table)}; UPDATE saga SET state = 'running', problem = 'cancelled'`)
    await expect.poll(() => shop.logged(HIDDEN)).not.toEqual([])
    await shop.afterTicks(1_000, 4)
    expect([log, await shop.stateOf('1')]).toEqual([['seat', 'pay'], 'running'])
    expect(shop.logged(HIDDEN).length).toBeLessThanOrEqual(2)
    const { all } = order
    const calls = [
      () => order.cancel('1', 'no'),
      () => outside(() => order.tell('1', 'shipped')),
      () => all.list(),
      () => all.check(),
    ]
    for (const call of [...calls, () => all.deleteEnded(new Date(9e12)), () => shop.deploy(() => {}).all.start()])
      await expect(call()).rejects.toMatchObject({ code: 'SAGA_TABLES', message: expect.stringMatching(HIDDEN) })
    expect(await shop.doctor()).toEqual([expect.stringMatching(/^workflowRowsHidden/)])
    await shop.admin(reveal(table))
    await expect.poll(() => shop.stateOf('1')).toBe('compensated')
    expect(log).toEqual(['seat', 'pay', 'refund', 'free'])
  })

  test('a running saga whose receipts become hidden waits, and then compensates them', async () => {
    const shop = await openShop('pg')
    const [paying, paid] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    let refunds = 0
    const order = shop.deploy(async (saga) => {
      await saga.call('pay', () => {}, { compensate: () => ++refunds })
      paying.resolve()
      await paid.promise
      throw new Refused('sold out')
    })
    await order.all.start()
    await outside(() => order.begin('1', {}))
    await paying.promise
    await shop.admin(hide('saga_step'))
    paid.resolve()
    await expect.poll(() => shop.logged(/a statement in the journal.*row-level security/)).toHaveLength(1)
    await shop.admin(reveal('saga_step'))
    await expect.poll(() => shop.stateOf('1')).toBe('compensated')
    expect(refunds).toBe(1)
  })

  test('a step that switches to a role from which its saga is hidden is reported', async () => {
    const shop = await openShop('pg')
    const tenant = `${shop.user}_tenant`
    await shop.admin(`CREATE ROLE ${tenant}; GRANT ${tenant} TO ${shop.user}; GRANT ALL ON saga, saga_step TO ${tenant};
      CREATE POLICY app ON saga TO ${shop.user} USING (true); ALTER TABLE saga ENABLE ROW LEVEL SECURITY`)
    const order = shop.deploy((saga) =>
      saga.step('ship', async () => void (await shop.database.query(`SET LOCAL ROLE ${tenant}`))),
    )
    await order.all.start()
    await outside(() => order.begin('1', {}))
    await expect.poll(() => shop.logged(/step ship.*row-level security/)).toHaveLength(1)
  })

  test('the inbox neither repeats nor drops a message whose id is hidden', async () => {
    const shop = await openShop('pg')
    const once = (id: string) => shop.billing.once(id, () => {})
    // The database stores both lone surrogates as the same character.
    expect([await once('1'), await once('\ud800')]).toEqual([true, true])
    await shop.admin(hide('inbox'))
    expect([await once('1'), await once('2'), await once('2')]).toEqual([false, true, false])
    await expect(once('\ud801')).rejects.toThrow(HIDDEN)
    await expect(shop.billing.deleteBefore(new Date(9e12))).rejects.toThrow(HIDDEN)
    expect(await shop.doctor()).toEqual([expect.stringMatching(/^workflowRowsHidden/)])
  })
})
