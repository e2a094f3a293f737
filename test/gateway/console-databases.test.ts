// @module-tag slow
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { describeEach, needsOf } from '../../lab/support/base/tags.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { openDatabaseUrl } from '../../src/workflows/sql-tables/index.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { concordat } from '../support/program.support.ts'
import { commitInBoth, databaseAt, JOURNAL, openShop, SECRET, sagaPath, startConsole } from './shop.support.ts'

describeEach(['PostgreSQL', 'MariaDB'], (kind) => needsOf(kind))('on %s', (kind) => {
  async function start() {
    const servers = testServers()
    const url = (await (kind === 'MariaDB' ? servers.startMariadb() : servers.startPostgres())).url()
    const database = await openDatabaseUrl(url)
    onTestFinished(async () => void (await database.close()))
    const shop = await openShop(databaseAt(url, 'shop'))
    const { ask } = await startConsole(`shop=${url}`, '--by', 'anna')
    // A request waits only two seconds for the search of the tables.
    await expect.poll(() => ask('sagas?name=none')).toMatchObject({ hasJournal: true })
    return { url, shop, database, send: database.send, ask }
  }

  test('each change of a saga takes effect and records who and why, or says why nothing changed', async () => {
    const { shop, ask } = await start()
    await Promise.all([
      shop.begin('a', 'stuck'),
      shop.begin('b', 'stuck'),
      shop.begin('c', 'waiting'),
      shop.begin('d', 'waiting'),
    ])
    const change = (action: string, id: string, fields = {}) =>
      ask(`saga/${action}`, { ...JOURNAL, id, reason: `to ${action}`, ...fields })
    const refused = (status: number, words: string) => ({ status, message: expect.stringContaining(words) })

    expect(await ask(sagaPath('a'))).toMatchObject({ saga: { skippable: ['charge-card', 'reserve'] } })
    expect(await ask(sagaPath('c'))).toMatchObject({ saga: { awaited: ['approved'], skippable: [] } })
    expect(await change('retry', 'c')).toMatchObject(refused(409, 'not stuck'))
    expect(await change('retry', 'a', { reason: ' ' })).toMatchObject(refused(400, 'say why'))
    expect(await change('skip', 'a', { step: 'ship' })).toMatchObject(refused(409, 'has no step ship'))
    expect(await change('tell', 'c', { event: 'approved', data: '{by' })).toMatchObject(refused(400, 'not JSON'))
    expect(await change('tell', 'c', { event: 'approved', data: '[3544790567247868102]' })).toMatchObject(
      refused(400, 'too large'),
    )
    expect(await change('tell', 'c', { event: '#wake' })).toMatchObject(refused(409, 'no #'))

    await change('skip', 'a', { step: 'charge-card' })
    await change('answer', 'b', { step: 'charge-card', result: ' "manual" ' })
    await change('tell', 'c', { event: 'approved', data: '{"share": 0.2345678901234568}' })
    await expect
      .poll(() => Promise.all(['a', 'b', 'c'].map(shop.stateOf)))
      .toEqual(['compensated', 'compensated', 'done'])
    expect(shop.refunded).toEqual(['manual'])
    shop.fix()
    await change('cancel', 'd')
    await expect.poll(() => shop.stateOf('d')).toBe('compensated')
    for (const [id, action] of Object.entries({ a: 'skip', b: 'answer', c: 'tell', d: 'cancel' }))
      expect((await ask(sagaPath(id))).saga.overrides).toMatchObject([
        { action, by: 'anna (console)', reason: `to ${action}` },
      ])
    await expect
      .poll(async () => (await ask(sagaPath('c'))).saga.result)
      .toEqual({ text: '{"share":0.2345678901234568}', isCut: false })
  })

  test('paging lists each saga once, with and without the index, and a search puts the exact id first', async () => {
    const { send, ask } = await start()
    const ids = Array.from({ length: 70 }, (_, at) => `n_${at}`)
    // Many begin in the same millisecond, and two names have the same ids.
    const insert =
      'INSERT INTO concordat_saga (name, id, state, input, epoch, begun_ms, changed_ms) VALUES (?, ?, ?, ?, 1, ?, 0)'
    for (const [at, id] of ids.entries())
      for (const name of ['x', 'ü'])
        await send(insert, name, id, at % 3 === 0 ? 'compensated' : 'done', '1', Math.floor(at / 20))
    await send(insert, 'x', 'nx1', 'done', JSON.stringify('y'.repeat(200_000)), 9)
    const listAll = async (filter: Record<string, string>): Promise<readonly string[]> => {
      const found: string[] = []
      for (let after = {}; ;) {
        const { sagas, next } = await ask(`sagas?${new URLSearchParams({ ...filter, ...after })}`)
        found.push(...sagas.map(({ name, id }: Record<string, string>) => `${name} ${id}`))
        if (next === undefined) return found
        after = { afterName: next.name, afterId: next.id, afterMs: next.begunMs }
      }
    }
    const all = await listAll({})
    expect([all.length, new Set(all).size, all[0]]).toEqual([141, 141, 'x nx1'])
    expect(await listAll({ name: 'ü', state: 'done' })).toHaveLength(46)
    expect(await listAll({ id: 'n_' }), '_ is no wildcard').toHaveLength(140)
    expect((await listAll({ id: 'n_1' })).slice(0, 3)).toEqual(['x n_1', 'ü n_1', 'x n_10'])
    await send('CREATE INDEX concordat_saga_list ON concordat_saga (state, begun_ms, name, id)')
    expect(await listAll({ name: 'x' })).toEqual(all.filter((each) => each.startsWith('x')))
    expect((await ask('saga?journal=shop/concordat_saga&name=x&id=nx1')).saga.input).toMatchObject({ isCut: true })
    await expect
      .poll(async () => (await ask('sagas')).counts[0])
      .toMatchObject({ name: 'x', states: { done: 47, compensated: 24, stuck: 0 } })
    expect(await ask('sagas?id=%00')).toMatchObject({ status: 400 })
  })

  test('while reads wait for a lock, their number is bounded, and an operator can still retry a saga', async () => {
    const { shop, ask, database } = await start()
    await shop.begin('a', 'stuck')
    await ask('sagas')
    // A saga's page reads its steps, and a retry does not.
    const lock = await database.session()
    const [take, release] =
      kind === 'MariaDB'
        ? ['LOCK TABLES concordat_saga_step WRITE', 'UNLOCK TABLES']
        : ['BEGIN; LOCK TABLE concordat_saga_step', 'ROLLBACK']
    const ids = Array.from({ length: 20 }, (_, at) => `n${at}`)
    for (const id of ids)
      await lock.run(`INSERT INTO concordat_saga (name, id, state, input, epoch, begun_ms, changed_ms)
        VALUES ('order', '${id}', 'done', '1', 1, 0, 0)`)
    await lock.run(take)
    try {
      const pages = await Promise.all(ids.map((id) => ask(sagaPath(id))))
      shop.fix()
      expect(await ask('saga/retry', { ...JOURNAL, id: 'a', reason: 'fixed' })).toMatchObject({ status: 200 })
      expect(pages.filter(({ error }) => error?.includes('too many'))).toHaveLength(4)
    } finally {
      await lock.run(release)
      lock.release()
    }
    await expect.poll(async () => (await ask(sagaPath('a'))).saga?.state).toBe('compensated')
  })

  test('an outbox shows its backlog, its publisher, and the message that blocks others until it is set aside', async () => {
    const { shop, send, ask } = await start()
    const outbox = async () => (await ask('messages')).outboxes[0]
    const sentMs = Date.now()
    const [first] = await outside(() =>
      shop.events.sendAll(['invoices', 'mails', 'mails'].map((topic) => ({ topic, key: 'ann', value: SECRET }))),
    )
    await expect.poll(outbox).toMatchObject({ state: 'noPublisher', pendingCount: 3 })
    expect((await outbox()).pending[0].sentAtMs).toBeGreaterThanOrEqual(sentMs)
    await shop.events.start()
    await expect.poll(outbox).toMatchObject({
      state: 'failing',
      publisher: { isActive: true, name: expect.stringContaining(`process ${process.pid} on`) },
      lastError: { message: 'the topic invoices does not exist' },
      blocking: { message: { id: first }, behind: 2 },
    })
    await shop.events.setAside(first!)
    await expect
      .poll(outbox)
      .toMatchObject({ state: 'empty', pendingCount: 0, setAsideCount: 1, setAside: [{ id: first }] })
    expect((await outbox()).blocking).toBeUndefined()

    await shop.events.close()
    const random = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d'
    await send(
      'INSERT INTO concordat_outbox (id, topic, body, headers) VALUES (?, ?, ?, ?)',
      random,
      'mails',
      '1',
      '{}',
    )
    await expect.poll(outbox).toMatchObject({ state: 'noPublisher', pending: [{ id: random }] })
    expect((await outbox()).pending[0].sentAtMs, 'a message of 0.3.0 has no time').toBeUndefined()
  })

  test('a deciding database shows its commits', async () => {
    const servers = testServers()
    const url = (await (kind === 'MariaDB' ? servers.startMariadb() : servers.startPostgres())).url()
    const otherUrl = (await servers.startPostgres()).url()
    const [own, other] = [databaseAt(url, 'shop'), databaseAt(otherUrl, 'stock')]
    const { ask } = await startConsole(`stock=${otherUrl}`, `shop=${url}`)
    await expect
      .poll(async () => (await ask('')).findings)
      .toMatchObject([{ level: 'warn', text: 'No Concordat tables were found.' }])
    const shop = await openShop(own, [other])
    const txid = await commitInBoth(shop.concordat, own, other)
    await expect
      .poll(async () => (await ask('transactions')).rows)
      .toMatchObject([{ txid, participants: ['shop', 'stock'] }])
    expect(await ask(`transactions/${txid}`)).toMatchObject({
      decision: 'committed',
      cause: 'It wrote to shop and stock.',
    })
    expect(await ask('transactions?show=aborted')).toMatchObject({ rows: [] })
    await expect.poll(async () => Math.max(...(await ask('')).charts.series.commits)).toBeGreaterThan(0)
  })
})

const DECISION_COLUMNS = '(txid text, committed int, others text, asked int)'

test('a decision table that can’t be opened is reported, and the console keeps running', async () => {
  const url = (await testServers().startPostgres()).url()
  await testPool({ connectionString: url }).query(
    `create schema "old shop"; create table "old shop".decisions ${DECISION_COLUMNS}`,
  )
  const { ask, process } = await startConsole(`shop=${url}`)
  const said = expect.stringContaining('letters, digits')
  await expect.poll(() => ask('transactions')).toMatchObject({ error: said })
  expect(await ask('')).toMatchObject({ limits: said })
  expect(await process.kill('SIGINT')).toBe(0)
})

test('a second decision table is noticed although its database was down at first', async () => {
  const servers = testServers()
  const [first, second] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
  for (const server of [first, second])
    await testPool({ connectionString: server.url() }).query(`create table decisions ${DECISION_COLUMNS}`)
  await second.kill()
  const { ask } = await startConsole(`shop=${first.url()}`, `stock=${second.url()}`)
  await expect.poll(async () => (await ask('transactions?show=slow')).error).toBeUndefined()
  await second.restart()
  await expect.poll(async () => (await ask('transactions')).error).toContain('several decision tables')
})

test('the command refuses what it can’t serve, and never repeats a password', async () => {
  const [port, closed] = await freePorts(2)
  const taken = createServer().listen(port, '127.0.0.1')
  onTestFinished(() => void taken.close())
  const url = `postgres://ann:made-up-word@127.0.0.1:${closed}/shop`
  for (const [args, words] of [
    [[url, '--port', `${port}`], 'another program listens there'],
    [[url, `http://127.0.0.1:${closed}`], 'argument number 2 is not a database URL'],
    [[`${url.replace('postgres', 'mongodb')}?nonsense=1`], 'shop" is not valid'],
    [[`http://127.0.0.1:${closed}`, '--read-only'], '--read-only needs the URL of a database'],
  ] as const) {
    const { code, stderr } = await concordat(['console', ...args], { env: {} })
    expect([code, stderr]).toEqual([2, expect.stringContaining(words)])
    expect(stderr).not.toContain('made-up-word')
  }
  const { ask, origin } = await startConsole(url)
  expect(JSON.stringify(await ask(''))).toMatch(/^(?!.*made-up-word).*can’t be read/)
  for (const path of ['', 'sagas', 'messages', 'manual/index.md'])
    expect((await fetch(`${origin}/${path}`)).status).toBe(401)
  expect(await ask('manual/..%2Fpackage.json')).toMatchObject({ status: 404 })
})
