import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { MongoClient } from 'mongodb'
import mysql from 'mysql2/promise'
import { describe, expect, onTestFinished, test } from 'vitest'
import { packageVersion } from '../../lab/support/base/package-version.ts'
import { LocalMongodb } from '../../lab/support/databases/mongodb.ts'
import { OLDEST_PACKAGES, OLDEST_PROGRAMS } from '../../scripts/lib/versions.ts'
import { Concordat } from '../../src/client/index.ts'
import { connect, type Database } from '../deciding-database/deployment.support.ts'
import { idsIn } from '../deciding-database/scenes.support.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'

const DRIVERS = ['pg', 'postgres', 'mysql2', 'mongodb']

/** Asks a running program for its version, by the name of its conda-forge package. */
const VERSION_OF: Record<string, () => Promise<string>> = {
  async postgresql() {
    const pool = testPool({ connectionString: (await testServers().startPostgres()).url() })
    return (await pool.query('SHOW server_version')).rows[0].server_version
  },
  async 'mysql-server'() {
    const connection = await mysql.createConnection((await testServers().startMysql()).url())
    const [rows] = await connection.query<mysql.RowDataPacket[]>('SELECT version() AS version')
    await connection.end()
    return rows[0]!.version
  },
  async mongodb() {
    const server = await LocalMongodb.start()
    onTestFinished(() => server.stop())
    const client = new MongoClient(server.url('admin'))
    onTestFinished(() => client.close())
    return (await client.db().admin().serverInfo()).version
  },
}

test('the oldest versions that the package accepts are the oldest ones that are tested', () => {
  const { peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const lowest = (range: string) => /[\d.]+/.exec(range)![0]
  expect(OLDEST_PACKAGES).toMatchObject(
    Object.fromEntries(DRIVERS.map((name) => [name, lowest(peerDependencies[name])])),
  )
})

if (process.env.CONCORDAT_TESTS === 'oldest') {
  describe('the oldest versions are in use', () => {
    test.for(Object.entries(OLDEST_PACKAGES))('%s %s from npm', ([name, version]) => {
      expect(packageVersion(name)).toBe(version)
      const resolved = execFileSync(process.execPath, ['-p', `require.resolve('${name}')`], { cwd: root })
      expect(String(resolved)).toContain('oldest-drivers')
    })

    test.for(Object.entries(OLDEST_PROGRAMS))('%s', async ([name, { version }]) => {
      expect(await VERSION_OF[name]!()).toMatch(prefix(version))
    })
  })

  test('P1: MySQL 8.0.29 with a binary log prepares no branch, but commits alone and as the deciding database', async () => {
    const servers = testServers()
    const started = await Promise.all([
      servers.startMysql({ settings: { log_bin: 'binlog' } }),
      servers.startPostgres(),
    ])
    const [old, other] = [connect('MySQL', started[0].url(), 'old'), connect('pg', started[1].url(), 'other')]
    for (const { query } of [old, other]) await query('CREATE TABLE bookings (id int PRIMARY KEY)')
    const book = (id: number, deciding: Database, ...databases: Database[]): Promise<unknown> => {
      const resources = [old.resource, other.resource]
      const concordat = new Concordat({ decideIn: deciding.resource, resources, create: true })
      return concordat
        .transaction(() => Promise.all(databases.map((database) => database.book(id))))
        .finally(() => concordat.close())
    }

    await expect(book(1, other, old, other)).rejects.toMatchObject({
      code: 'TXN_ABORTED',
      cause: { code: 'RESOURCE_MISCONFIGURED', message: expect.stringContaining('8.0.30') },
    })
    await book(2, other, old)
    await book(3, old, old, other)
    expect([await idsIn(old), await idsIn(other)]).toEqual([[2, 3], [3]])
  })
}

function prefix(version: string): RegExp {
  return new RegExp(`^${version.replaceAll('.', '\\.')}\\b`)
}
