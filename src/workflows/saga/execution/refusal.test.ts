import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { testEach } from '../../../../lab/support/base/tags.ts'
import { LocalServers } from '../../../demo/local-databases/index.ts'
import { refusalMessageOf } from './refusal.ts'

const SCHEMA = [
  'CREATE TABLE guests (id int PRIMARY KEY)',
  'CREATE TABLE seats (id int PRIMARY KEY, guest int NOT NULL, CHECK (id > 0), FOREIGN KEY (guest) REFERENCES guests (id))',
  'CREATE VIEW numbers AS SELECT id FROM seats',
  'INSERT INTO guests VALUES (1)',
  'INSERT INTO seats VALUES (1, 1)',
]

const VIOLATIONS = [
  'INSERT INTO seats VALUES (1, 1)',
  'INSERT INTO seats VALUES (0, 1)',
  'INSERT INTO seats VALUES (2, 2)',
  'INSERT INTO seats VALUES (2, NULL)',
  'INSERT INTO seats VALUES (2, DEFAULT)',
  'INSERT INTO seats (id) VALUES (2)',
  'INSERT INTO numbers VALUES (2)',
  'UPDATE seats SET guest = NULL',
  'UPDATE guests SET id = 2',
  'DELETE FROM guests',
]

async function connect(kind: string): Promise<{ query(sql: string): Promise<unknown>; end(): Promise<void> }> {
  const servers = new LocalServers()
  onTestFinished(() => servers.close())
  if (kind !== 'postgres')
    return mysql2.createConnection((await (kind === 'mysql' ? servers.startMysql() : servers.startMariadb())).url())
  const client = new pg.Client((await servers.startPostgres()).url())
  await client.connect()
  return client
}

testEach(['postgres', 'mariadb', 'mysql'], (kind) => (kind === 'postgres' ? [] : ['slow', kind]))(
  'each kind of violated constraint is a refusal in %s, and a mistake in the SQL is not',
  async (kind) => {
    const connection = await connect(kind)
    onTestFinished(() => connection.end())
    for (const sql of SCHEMA) await connection.query(sql)
    const isRefused = (sql: string) =>
      connection.query(sql).then(
        () => expect.unreachable(sql),
        (error: unknown) => refusalMessageOf(error) !== undefined,
      )
    for (const sql of VIOLATIONS) expect.soft(await isRefused(sql), sql).toBe(true)
    expect(await isRefused('INSERT INTO missing VALUES (1)')).toBe(false)
  },
)
