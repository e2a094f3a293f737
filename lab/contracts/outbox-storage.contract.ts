import { expect, onTestFinished, test } from 'vitest'
import { outside } from '../../src/databases/sql/index.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { OutboxTable } from '../../src/workflows/messages/storage/outbox-table.ts'
import { Broker, type MessagesWorld } from '../support/messages/messages.ts'

/** The statements of the outbox, on a real database. */
export function storageContract(driver: string, world: () => MessagesWorld): void {
  test('a message that is set aside is kept, lets its key go on, and leaves when it is put back', async () => {
    const { concordat, words, started } = world()
    const broker = new Broker()
    broker.onBatch = async (messages) => {
      if (messages.some(({ body }) => body === '"bad"')) throw new Error('not this one')
    }
    const events = await started(broker, { table: 'aside' })
    const send = (key: string, value: string): Promise<string> =>
      outside(() => events.send({ topic: 'aside', key, value }))
    const [bad, behind] = [await send('änn', 'bad'), await send('änn', 'behind'), await send('bob', 'free')]
    expect(await broker.has('aside', 1)).toEqual(['free'])
    const operator = outbox(concordat, { database: words.resource, name: 'app', table: 'aside' })
    expect([await operator.putBack(behind), await operator.setAside('unknown')]).toEqual([false, false])
    expect([await operator.setAside(bad), await operator.setAside(bad)]).toEqual([true, true])
    expect(await broker.has('aside', 2)).toEqual(['free', 'behind'])
    await expect.poll(() => events.list()).toEqual([])
    expect(await events.list({ setAside: true })).toMatchObject([{ id: bad, body: '"bad"' }])
    broker.onBatch = () => undefined
    expect(await events.putBack(bad)).toBe(true)
    expect(await broker.has('aside', 3)).toEqual(['free', 'behind', 'bad'])
  })

  test('the clean-up deletes marks without a message, and keeps the others', async () => {
    const { concordat, words } = world()
    const table = new OutboxTable(concordat, words.resource, 'swept')
    await table.open(true)
    const { plainly, marks } = table
    await table.run((send) => table.add(send, [{ id: 'kept', topic: 'a', key: 'ann', body: '1', headers: {} }]))
    const gone = Array.from({ length: 600 }, (_, n) => `gone-${n}`)
    await marks.addTxid(plainly, ['kept', ...gone], 'txid')
    await Promise.all(['kept', 'gone'].map((id) => marks.setAside(plainly, id)))
    await table.removeKeys(plainly)
    await table.removeOrphanedMarks(plainly)
    expect(await words.count('swept_key')).toBe(2)
    expect(await table.waiting(plainly, { limit: 10, isSetAside: true })).toMatchObject([{ txid: 'txid' }])
  })

  test('a message that got the number of a published one, as after a failover, is not deleted in its place', async () => {
    const { concordat, words, started } = world()
    const broker = new Broker()
    const { plainly } = new OutboxTable(concordat, words.resource, 'reused')
    broker.onBatch = () => plainly("UPDATE reused SET id = 'other', body = '2' WHERE body = '1'")
    const events = await started(broker, { table: 'reused' })
    await outside(() => events.send({ topic: 'reused', value: 1 }))
    expect(await broker.has('reused', 2)).toEqual([1, 2])
  })

  test('an open sender stops neither the publisher, nor its clean-up, nor other senders', async () => {
    const { concordat, words, other, started } = world()
    const broker = new Broker()
    const events = await started(broker, { table: 'busy' })
    const [isSent, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    onTestFinished(() => mayEnd.resolve())
    const open = concordat.transaction({ timeoutMs: 600_000 }, async () => {
      await events.send({ topic: 'busy', key: '5 open', value: 'late' })
      isSent.resolve()
      await mayEnd.promise
    })
    await isSent.promise
    for (let round = 1; round <= 3; round++) {
      await concordat.transaction(async () => {
        await events.sendAll(Array.from({ length: 10 }, (_, value) => ({ topic: 'busy', key: `${value}`, value })))
        await other.add(`${driver} busy ${round}`)
      })
      await broker.has('busy', round * 10)
      await expect.poll(async () => (await words.count('busy')) + (await words.count('busy_key'))).toBe(0)
    }
    mayEnd.resolve()
    await open
    expect((await broker.has('busy', 31)).at(-1)).toBe('late')
  })

  test('a transaction can send with a key that was used after its snapshot', async () => {
    const { concordat, words } = world()
    const events = outbox(concordat, { database: words.resource, name: 'app', table: 'snapshot', create: true })
    onTestFinished(() => events.close())
    const send = (value: number): Promise<string> => events.send({ topic: 'snapshot', key: 'ann', value })
    await outside(() => send(1))
    await concordat.transaction(async () => {
      await words.all()
      await outside(() => send(2))
      await send(3)
    })
    expect((await events.list()).map(({ body }) => body)).toEqual(['1', '2', '3'])
  })

  if (driver === 'MariaDB')
    test('after a send, snapshot isolation still protects the application’s rows', async () => {
      const { concordat, words } = world()
      const events = outbox(concordat, { database: words.resource, name: 'app', table: 'protected', create: true })
      onTestFinished(() => events.close())
      const { plainly } = new OutboxTable(concordat, words.resource, 'protected')
      expect(
        (await plainly("SHOW VARIABLES LIKE 'innodb_snapshot_isolation'")).count,
        'needs MariaDB 10.6.18 or later',
      ).toBe(1)
      await events.list()
      const update = (): Promise<unknown> => plainly('UPDATE protected_meta SET until_ms = COALESCE(until_ms, 0) + 1')
      const lostUpdate = concordat.transaction(async () => {
        await words.all()
        await outside(update)
        await events.send({ topic: 'protected', key: 'ann', value: 1 })
        await update()
      })
      await expect(lostUpdate).rejects.toMatchObject({
        errno: 1020,
        message: expect.stringContaining('protected_meta'),
      })
    })
}
