import { join } from 'node:path'
import mysql from 'mysql2/promise'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { isLongRun } from '../../lab/support/base/extent.ts'
import { type BranchId, makeGid } from '../../src/base/index.ts'
import { httpParticipant } from '../../src/exports/http.ts'
import { participant } from '../../src/exports/participant.ts'
import { noMariadb, serve } from '../joining/joining.support.ts'
import { asCluster, newTxid, votedBranch } from '../support/decisions.support.ts'
import { testServers } from '../support/fixtures.support.ts'
import { chromiumPath, openPage, picture } from './browser.support.ts'
import { gatewayFleet, listening, post } from './gateway.support.ts'

const REMEDIES = {
  flights: /the user may not do this.*GRANT/,
  hotels: /still connected.*KILL CONNECTION/,
  cars: /not known.*not available.*Bring it back/,
  savings: /does not acknowledge.*Read what the service says/,
  payments: /no instance is connected.*Start it/,
  boats: /In the way.*Add it to resources/,
}

test.runIf(isLongRun && !noMariadb && chromiumPath !== undefined)(
  'each real reason why a decided branch stays is shown with its remedy',
  async () => {
    const servers = testServers()
    const [flights, cars, hotels] = await Promise.all([
      servers.startPostgres(),
      servers.startPostgres(),
      servers.startMariadb(),
    ])
    const {
      fleet,
      urls: [url = ''],
    } = await gatewayFleet(1)
    const clusterId = asCluster(fleet.cluster)
    const stubborn = (name: string) => {
      const commit = () => Promise.reject(new Error('out of order'))
      return { name, clusterId, journal: join(fleet.directory, name), prepare() {}, abort() {}, commit }
    }
    const savings = await httpParticipant({ ...stubborn('savings'), credentials: 'none' })
    fleet.beforeClose(() => savings.close())
    const client = new pg.Client(flights.url())
    await client.connect()
    onTestFinished(() => client.end())
    await client.query("create user weak password 'weak'")
    fleet.rewrite(1, {
      resources: [
        { name: 'flights', kind: 'postgres', url: flights.url().replace(/\/\/.*@/, '//weak:weak@') },
        { name: 'cars', kind: 'postgres', url: cars.url() },
        { name: 'hotels', kind: 'mysql', url: hotels.url() },
      ],
      participants: ['payments', { name: 'savings', url: await serve(savings.node()) }],
    })
    fleet.startAll()
    await Promise.all([fleet.leader(), listening(url), cars.kill()])

    const txid = newTxid()
    await client.query(`begin; create table seats (); prepare transaction '${makeGid(clusterId, txid, 0 as BranchId)}'`)
    const voted = ['flights', 'cars', 'boats'].map((name, at) => votedBranch(at, name))
    await fleet.port().commit({ clusterId, txid, timeoutMs: 60_000, branches: voted })

    const { body } = await post(`${url}/v1/transactions`, { participants: ['hotels', 'savings', 'payments'] })
    const branches = body.branches as [{ begin: string[]; prepare: string[] }, { ticket: string }, { ticket: string }]
    const session = await mysql.createConnection(hotels.url())
    onTestFinished(() => session.end())
    const { begin, prepare } = branches[0]
    for (const sql of ['create table rooms (id int)', ...begin, 'insert into rooms values (1)', ...prepare])
      await session.query(sql)
    const payments = await participant({ ...stubborn('payments'), coordinators: fleet.addresses })
    await savings.work(branches[1].ticket, () => {})
    await payments.work(branches[2].ticket, () => {})
    expect((await post(`${url}/v1/transactions/${body.txid}/commit`, { branches })).status).toBe(200)
    await payments.close()

    const page = await openPage()
    await page.goto(`${url}/in-doubt`)
    for (const [name, words] of Object.entries(REMEDIES)) {
      const card = page.getByRole('article').filter({ hasText: `${name}: in doubt` })
      await expect.poll(() => card.textContent(), { message: name }).toMatch(words)
    }
    const paths = {
      now: '',
      'in-doubt': 'in-doubt',
      fleet: 'fleet',
      databases: `transactions/${txid}`,
      services: `transactions/${body.txid}`,
    }
    for (const [name, path] of Object.entries(paths)) {
      await page.goto(`${url}/${path}`)
      await picture(page, `obstacles-${name}`)
    }
  },
)
