import { expect, onTestFinished, test, vi } from 'vitest'
import type { Resource } from '../../src/databases/sql/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { OutboxTable } from '../../src/workflows/messages/storage/outbox-table.ts'
import { TXIDS } from '../support/base/txids.ts'
import { joinedCall } from '../support/joined-call.ts'
import { Broker, type MessagesWorld } from '../support/messages/messages.ts'

/** When a message may leave, on a real database. */
export function otherBranchesContract(driver: string, world: () => MessagesWorld): void {
  test('P1: with an outbox in each database, a message waits for the slower one, and holds back only its key', async () => {
    const { concordat, words, other, started } = world()
    const broker = new Broker()
    let found: string[] = []
    broker.onBatch = async (messages) => {
      if (messages.some(({ body }) => body === '"both"')) found = await other.all()
    }
    const events = await started(broker, { table: 'two' })
    const mayCommit = Promise.withResolvers<void>()
    onTestFinished(() => mayCommit.resolve())
    const slow = delayed(other.resource, mayCommit.promise)
    const second = outbox(concordat, { database: slow, name: 'app', table: 'second', create: true })
    onTestFinished(() => second.close())
    const work = concordat.transaction(async (tx) => {
      await tx.enlist(slow)
      await other.add(`${driver} both`)
      await events.send({ topic: 'two', key: 'ann', value: 'both' })
      await second.send({ topic: 'two', value: 1 })
    })
    await expect.poll(async () => (await events.list()).length + broker.messages.length).toBeGreaterThan(0)
    await outside(() => events.send({ topic: 'two', key: 'ann', value: 'behind' }))
    await outside(() => events.send({ topic: 'two', key: 'bob', value: 'free' }))
    expect(await broker.has('two', 1)).toEqual(['free'])
    mayCommit.resolve()
    await work
    expect(await broker.has('two', 3)).toEqual(['free', 'both', 'behind'])
    expect(found).toContain(`${driver} both`)
    expect(broker.messages.map(({ headers }) => headers)).toEqual([{}, {}, {}])
    await expect.poll(() => words.count('two_key')).toBe(0)
  })

  test('only a transaction with several branches records its txid, for each of its messages', async () => {
    const { concordat, words, other } = world()
    const events = outbox(concordat, { database: words.resource, name: 'app', table: 'marked', create: true })
    onTestFinished(() => events.close())
    const message = { topic: 'marked', value: 1 }
    await concordat.transaction(() => events.send(message))
    const txid = await concordat.transaction(async (tx) => {
      await Promise.all([events.send(message), events.sendAll([message, message])])
      await other.add(`${driver} marked`)
      return tx.txid
    })
    const table = new OutboxTable(concordat, words.resource, 'marked')
    const rows = await table.waiting(table.plainly, { limit: 10 })
    expect(rows.map((row) => row.txid)).toEqual([undefined, txid, txid, txid])
  })

  test('a service that joined a transaction records the txid, because it does not know the other branches', async () => {
    const { concordat, words } = world()
    const events = outbox(concordat, { database: words.resource, name: 'app', table: 'joined', create: true })
    onTestFinished(() => events.close())
    const table = new OutboxTable(concordat, words.resource, 'joined')
    await table.open(true)
    const txid = TXIDS[1]!
    const joined = joinedCall(txid, [words.resource])
    const rows = await joined.call(async () => {
      for (const value of [1, 2]) await events.send({ topic: 'joined', value })
      return table.waiting(table.plainly, { limit: 10 })
    })
    expect(rows.map((row) => row.txid)).toEqual([txid, txid])
  })

  test('S17: with waitFor, a message of version 0.3.0 waits for prepared branches, but not for those of another cluster', async () => {
    const { concordat, words, other, started } = world()
    const prepare = async (cluster: string) => {
      const txid = await concordat.transaction((tx) => tx.txid)
      const branch = await words.resource.begin({ cluster, txid, branch: 1 } as never)
      const table = new OutboxTable(concordat, words.resource, 'unused')
      await (await table.sendIn({ enlist: async () => branch.session } as never))(
        'INSERT INTO words VALUES (?)',
        cluster,
      )
      await branch.prepare()
      return branch
    }
    const [own, foreign] = [await prepare(await concordat.cluster()), await prepare('another')]
    onTestFinished(async () => void (await foreign.abort()))
    const broker = new Broker()
    const events = await started(broker, { database: other.resource, table: 'legacy', waitFor: [words.resource] })
    const { plainly } = new OutboxTable(concordat, other.resource, 'legacy')
    await plainly(`INSERT INTO legacy (id, topic, body, headers) VALUES ('1', 'legacy', '"old"', '{}')`)
    await outside(() => events.send({ topic: 'legacy', value: 'new' }))
    const early = await broker.has('legacy', 1)
    await own.abort()
    expect(early).toEqual(['new'])
    expect(await broker.has('legacy', 2)).toEqual(['new', 'old'])
  })
}

/** A database whose branches commit only after `mayCommit`, even if the coordinator takes over phase two. */
function delayed(resource: Resource<unknown>, mayCommit: Promise<void>): Resource<unknown> {
  const { inDoubt } = resource
  const commitInDoubt = inDoubt.commit.bind(inDoubt)
  const spy = vi.spyOn(inDoubt, 'commit').mockImplementation((branch) => mayCommit.then(() => commitInDoubt(branch)))
  onTestFinished(() => spy.mockRestore())
  const begin: Resource<unknown>['begin'] = async (...args) => {
    const branch = await resource.begin(...args)
    const commit = branch.commit.bind(branch)
    branch.commit = () => mayCommit.then(commit)
    return branch
  }
  return Object.create(resource, { begin: { value: begin } })
}
