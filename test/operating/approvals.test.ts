// @module-tag slow
import { join } from 'node:path'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { type BranchId, makeGid, type Txid } from '../../src/base/index.ts'
import type { Settlement } from '../../src/protocol/index.ts'
import { asCluster, newTxid } from '../support/decisions.support.ts'
import { testFolder, testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { type CommandEnd, concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

const gidOf = (txid: Txid): string => makeGid(asCluster('test'), txid, 0 as BranchId)

test('an order against a decision, or a forced change of members, needs two operators, and the log names both', async () => {
  const servers = testServers()
  const directory = testFolder()
  const file = (name: string): string => join(directory, name)
  const [database] = await Promise.all([
    servers.startPostgres(),
    concordat(['certificates', directory, 'node1=127.0.0.1', 'anna', 'ben', 'shop']),
  ])
  const fleet = await Fleet.prepare({
    size: 1,
    config: {
      tls: { key: file('node1.key'), cert: file('node1.crt'), ca: file('fleet-ca.crt') },
      access: { coordinator: 'node1', application: 'shop', operator: ['anna', 'ben'], approvals: 'againstDecision' },
      resources: [{ name: 'flights', kind: 'postgres', url: database.url() }],
      resolver: { scanMs: 500, graceMs: 3_600_000 },
    },
  })
  fleet.startAll()
  const as = (who: string, ...command: readonly string[]): Promise<CommandEnd> =>
    fleet.operator(
      ...command,
      ...['--tls-ca', file('fleet-ca.crt'), '--tls-cert', file(`${who}.crt`), '--tls-key', file(`${who}.key`)],
    )
  await until('the leader answers', async () => (await as('anna', 'members', 'list')).code === 0)

  // Two branches of aborted transactions that are still prepared.
  const client = new pg.Client(database.url())
  await client.connect()
  onTestFinished(() => client.end())
  await client.query('create table seats (who text)')
  const [first, second] = [newTxid(), newTxid()]
  for (const txid of [first, second]) {
    await client.query(`begin; insert into seats values ('Eve'); prepare transaction '${gidOf(txid)}'`)
    expect((await as('shop', 'outcome', txid, '--settle')).stdout).toContain('aborted')
  }
  const commit = (who: string, txid: Txid, ...more: readonly string[]): Promise<CommandEnd> =>
    as(who, 'settle', txid, '--branch', '0', '--commit', '--against-decision', '--reason', 'paid', '--yes', ...more)
  const seats = async (): Promise<number | null> => (await client.query('select * from seats')).rowCount
  const codeIn = ({ stderr }: CommandEnd): string => /--approve (\w{4})/.exec(stderr)?.[1] ?? stderr

  const ordered = await commit('anna', first)
  expect(ordered).toMatchObject({ code: 3, stderr: expect.stringContaining('this needs a second person') })
  const code = codeIn(ordered)
  expect((await as('ben', 'settle')).stdout).toContain(`anna wants to commit branch 0 against the decision (${first})`)
  expect(await as('anna', 'settle', '--approve', code, '--yes')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('anna requested this override, so another operator must approve it'),
  })
  expect((await as('shop', 'settle', '--approve', code, '--yes')).stderr).toContain('may not do this')
  expect(await seats(), 'nothing was changed yet').toBe(0)
  const approved = await as('ben', 'settle', '--approve', code, '--yes')
  expect(approved).toMatchObject({ code: 0, stdout: expect.stringContaining('committed, AGAINST the decision') })
  expect(await seats()).toBe(1)
  expect((await as('ben', 'settle', '--approve', code, '--yes')).stderr).toContain(
    'no override is pending with the code',
  )

  expect((await commit('anna', second, '--alone')).stderr).toContain('--alone needs the certificate and key of a')
  expect((await commit('node1', second)).stderr, 'a coordinator is no operator').toContain('may not do this')
  expect(await commit('node1', second, '--alone')).toMatchObject({ code: 0 })
  const book = JSON.parse((await as('ben', 'settle', '--json')).stdout) as readonly Settlement[]
  expect(book.map(({ by }) => by)).toEqual([
    expect.stringMatching(/\(127\.0\.0\.1:\d+, anna; approved by 127\.0\.0\.1:\d+, ben\)$/),
    expect.stringMatching(/\(127\.0\.0\.1:\d+, node1; alone\)$/),
  ])

  const add = ['members', 'add', '9=127.0.0.1:9', '--force', '--reason', 'a test']
  expect((await as('ben', 'settle', '--approve', codeIn(await as('anna', ...add)), '--yes')).stdout).toContain(
    'Done: add node 9 by force',
  )
  expect((await as('anna', 'members', 'list')).stdout).toMatch(/was forced: a test \(.*, anna; approved by .*, ben\)/)
})
