// @module-tag slow
import { readFileSync } from 'node:fs'
import pg from 'pg'
import { expect, test } from 'vitest'
import { MUTUAL_TLS, pemFile } from '../../lab/support/certificates/index.ts'
import { type BranchId, makeGid } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import type { ForceAnswer } from '../../src/coordinator/admin-api/index.ts'
import { asCluster, newTxid } from '../support/decisions.support.ts'
import { testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

const pem = (name: string): Buffer => readFileSync(pemFile(name))

test('a fleet under mutual TLS elects, decides and answers clients with a certificate of its authority, and no others', async () => {
  const fleet = await Fleet.prepare({ config: MUTUAL_TLS })
  fleet.startAll()
  const flags = ['--tls-ca', pemFile('authority'), '--tls-cert', pemFile('client'), '--tls-key', pemFile('client-key')]
  const ask = (...args: readonly string[]) => concordat([...args, '--coordinators', fleet.addresses.join(',')])
  await until('a leader answers over TLS', async () => (await ask('list', ...flags)).code === 0)

  const tls = { ca: pem('authority.pem'), cert: pem('client.pem'), key: pem('client-key.pem') }
  const txid = newTxid()
  await using client = new Concordat({ coordinators: fleet.addresses, tls })
  expect(await client.outcome(txid)).toBe('aborted')
  const asked = await ask('outcome', txid, ...flags, '--json')
  expect(JSON.parse(asked.stdout)).toMatchObject({ kind: 'aborted', reason: 'presumed' })

  const plain = await ask('status')
  expect(plain.code).toBe(3)
  const foreign = await ask(
    'status',
    '--tls-ca',
    pemFile('authority'),
    '--tls-cert',
    pemFile('foreign'),
    '--tls-key',
    pemFile('foreign-key'),
  )
  expect(foreign.code).toBe(3)
})

test('under mutual TLS a branch is ended by hand: the others say over TLS what they know, and the book names the certificate', async () => {
  const servers = testServers()
  const database = await servers.startPostgres()
  const fleet = await Fleet.prepare({
    config: {
      ...MUTUAL_TLS,
      resources: [{ name: 'flights', kind: 'postgres', url: database.url() }],
      resolver: { scanMs: 500, graceMs: 3_600_000 },
    },
  })
  fleet.startAll()
  const [ca, cert, key] = ['authority.pem', 'client.pem', 'client-key.pem'].map(pemFile) as [string, string, string]
  const flags = ['--tls-ca', ca, '--tls-cert', cert, '--tls-key', key, '--json']
  const ask = (...args: readonly string[]) => fleet.operator(...args, ...flags)
  await until('all have joined', async () => {
    const { code, stdout } = await ask('members', 'list')
    const { members = [] } = code === 0 ? JSON.parse(stdout) : {}
    return members.length === 3 && members.every(({ alive }: { alive?: boolean }) => alive === true)
  })
  const gid = makeGid(asCluster('test'), newTxid(), 0 as BranchId)
  const client = new pg.Client({ connectionString: database.url() })
  client.on('error', () => {})
  await client.connect()
  await client.query(`create table t (id int); begin; insert into t values (1); prepare transaction '${gid}'`)
  await client.end()
  const { code, stdout } = await ask('settle', gid, '--abort', '--reason', 'left behind', '--by', 'ann', '--yes')
  expect(code).toBe(0)
  const answer = JSON.parse(stdout) as ForceAnswer
  expect(answer.settlement.by).toMatch(/^ann \(127\.0\.0\.1:\d+, .+\)$/)
})
