import { expect, onTestFinished, test, vi } from 'vitest'
import { type Clock, type Logger, silentLogger, systemClock } from '../../src/base/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { Outbox, type OutboxOptions, outbox } from '../../src/workflows/messages/index.ts'
import { OutboxTable } from '../../src/workflows/messages/storage/outbox-table.ts'
import { Broker, type MessagesWorld } from '../support/messages/messages.ts'

/** Mistakes in setting an outbox up, on a real database. */
export function mistakesContract(world: () => MessagesWorld): void {
  /** An outbox whose timers of 2 s or more, except those that limit a statement, fire after 1 ms. */
  function hurried(options: Partial<OutboxOptions>) {
    const { concordat, words } = world()
    const logger = recordingLogger()
    const after = vi.fn<Clock['after']>((ms, task) => systemClock.after(ms >= 2_000 && ms !== 30_000 ? 1 : ms, task))
    const settings = { database: words.resource, name: 'app', create: true, logger, ...options }
    const events = new Outbox(concordat, settings, { clock: { ...systemClock, after } })
    onTestFinished(() => events.close())
    return { events, after, warnings: logger.warnings }
  }

  test('a sender warns if its messages wait and no process publishes, but not if one does', async () => {
    const { concordat, words } = world()
    const { events, after, warnings } = hurried({ table: 'forgotten' })
    const table = new OutboxTable(concordat, words.resource, 'forgotten')
    await table.open(true)
    await table.meta.lease(table.plainly, 'another process', 600_000)
    await outside(() => events.send({ topic: 'forgotten', value: 1 }))
    await expect.poll(() => after.mock.calls.length).toBeGreaterThan(12)
    expect(warnings).toEqual([])
    await table.meta.leave(table.plainly, 'another process')
    await expect.poll(() => warnings[0]).toMatch(/messages wait in forgotten, but no process publishes.*start\(\)/)
  })

  test('an outbox that got a name warns of messages that are left in the default table', async () => {
    const before = hurried({ table: 'concordat_outbox' }).events
    const id = await outside(() => before.send({ topic: 'left behind', value: 1 }))
    await before.close()
    onTestFinished(() => before.delete(id).then(() => {}))
    const { events, warnings } = hurried({ name: 'renamed', publish: async () => {} })
    await events.start()
    await expect.poll(() => warnings[0]).toMatch(/messages wait in concordat_outbox, but.*table to 'concordat_outbox'/)
  })

  test('applications with names get only their own messages, and can’t share a table', async () => {
    const { concordat, words, started } = world()
    const [shop, mailer] = [new Broker(), new Broker()]
    const outboxes = [await started(shop, { name: 'shop' }), await started(mailer, { name: 'the-mailer' })]
    await Promise.all(outboxes.map((events, value) => outside(() => events.send({ topic: 'own', value }))))
    expect([await shop.has('own', 1), await mailer.has('own', 1)]).toEqual([[0], [1]])
    const intruder = { name: 'the-mailer', table: 'concordat_shop_outbox' }
    const refusal = { code: 'MESSAGE_TABLES', message: expect.stringContaining('belongs to the outbox named "shop"') }
    await expect(started(mailer, intruder)).rejects.toMatchObject(refusal)
    const sender = outbox(concordat, { database: words.resource, ...intruder })
    await expect(outside(() => sender.send({ topic: 'own', value: 2 }))).rejects.toMatchObject(refusal)
  })
}

function recordingLogger(): Logger & { readonly warnings: readonly string[] } {
  const warnings: string[] = []
  return { ...silentLogger, warn: (_, message) => void warnings.push(message), warnings }
}
