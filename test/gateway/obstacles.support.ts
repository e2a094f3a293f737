import { join } from 'node:path'
import mysql from 'mysql2/promise'
import pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { type BranchId, makeGid } from '../../src/base/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { httpParticipant } from '../../src/exports/http.ts'
import { participant } from '../../src/exports/participant.ts'
import { serve } from '../joining/joining.support.ts'
import { asCluster, newTxid, votedBranch } from '../support/decisions.support.ts'
import { testServers } from '../support/fixtures.support.ts'
import { gatewayFleet, listening, post } from './gateway.support.ts'

/**
 * A coordinator with two committed transactions, whose six branches each stay prepared for a different real reason.
 *
 * @returns its gateway, and the txids of the transaction over databases and of that over services
 */
export async function stageObstacles() {
  const servers = testServers()
  const [flights, hotels, [closed]] = await Promise.all([servers.startPostgres(), servers.startMariadb(), freePorts(1)])
  const {
    fleet,
    urls: [url = ''],
  } = await gatewayFleet(1)
  const clusterId = asCluster(fleet.cluster)
  const stubborn = (name: string) => {
    const commit = () => Promise.reject(new Error('out of order'))
    return { name, cluster: clusterId, journal: join(fleet.directory, name), prepare() {}, abort() {}, commit }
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
      { name: 'cars', kind: 'postgres', url: `postgres://app@127.0.0.1:${closed}/cars` },
      { name: 'hotels', kind: 'mysql', url: hotels.url() },
    ],
    participants: ['payments', { name: 'savings', url: await serve(savings.node()) }],
  })
  fleet.startAll()
  await Promise.all([fleet.leader(), listening(url)])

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
  // The open session keeps its branch, so the gateway can't confirm the commit.
  expect((await post(`${url}/v1/transactions/${body.txid}/commit`, { branches })).status).toBe(503)
  await payments.close()
  return { url, databases: txid, services: body.txid as string }
}
