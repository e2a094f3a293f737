import { execFileSync } from 'node:child_process'
import { appendFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect } from 'vitest'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { testServers } from '../support/fixtures.support.ts'
import { connect, type Database, type Deployment, type Driver, isPostgres } from './deployment.support.ts'

/** Text that only the commit of the deciding branch contains. */
export function commitOf(driver: Driver): string {
  return isPostgres(driver) ? 'COMMIT\0' : 'ONE PHASE'
}

/** Waits until nothing is prepared in `hotels`, and expects these bookings in both databases. */
export async function expectSettled(app: Deployment, ids: readonly number[]): Promise<void> {
  await expect.poll(() => app.prepared()).toBe(0)
  await expect.poll(() => app.bookings()).toEqual([ids, ids])
}

export async function idsIn({ query }: Database): Promise<readonly number[]> {
  return (await query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => Number(id))
}

/** The number of sessions that wait for a lock in this PostgreSQL database. */
export async function lockWaitsIn({ query }: Database): Promise<number> {
  const waiting = `SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`
  return (await query(waiting)).length
}

export async function dataDirectoryOf(server: LocalServer): Promise<string> {
  const isPostgres = server.kind === 'postgres'
  const { query } = connect(isPostgres ? 'pg' : 'MariaDB', server.url(), 'admin')
  const [row] = await query(`SELECT ${isPostgres ? `current_setting('data_directory')` : '@@datadir'} AS data`)
  return resolve(String(row?.data))
}

/**
 * Starts a second server on a raw copy of the first one's files. The first one crashes and restarts for that.
 *
 * @param role a `promoted` copy has the identity of a standby that took over: a new timeline, or another `server_id` and `server_uuid`
 * @returns `url` with the port of the copy
 */
export async function copyOf(original: LocalServer, url: string, role: 'copy' | 'promoted'): Promise<string> {
  const servers = testServers()
  const isPostgres = original.kind === 'postgres'
  const settings = role === 'promoted' ? { server_id: '2' } : {}
  const copy = await (isPostgres
    ? servers.startPostgres({ settings: { max_prepared_transactions: '0' } })
    : original.kind === 'mysql'
      ? servers.startMysql({ settings })
      : servers.startMariadb({ settings }))
  const [from, to] = [await dataDirectoryOf(original), await dataDirectoryOf(copy)]
  await Promise.all([original.kill(), copy.kill()])
  rmSync(to, { recursive: true, maxRetries: 20 })
  execFileSync('cp', ['-a', from, to])
  if (isPostgres && role === 'promoted') {
    writeFileSync(join(to, 'recovery.signal'), '')
    appendFileSync(join(to, 'postgresql.auto.conf'), "restore_command = 'false'\n")
  }
  if (original.kind === 'mysql' && role === 'promoted') rmSync(join(to, 'auto.cnf'))
  await Promise.all([original.restart(), copy.restart()])
  return copy.url(new URL(url).pathname.slice(1))
}

/** Waits until the claims that these tables have now are over. */
export async function claimsEnd({ query }: Database): Promise<void> {
  const [row] = await query('SELECT max(before_ms) AS last FROM concordat_decision_claim')
  await expect.poll(() => Date.now()).toBeGreaterThan(Number(row?.last))
}

/** Waits until a transaction is older than the shortest `keepMs`. */
export async function ages(txid: string): Promise<void> {
  await expect.poll(() => Date.now() - Number.parseInt(txid.replace('-', '').slice(0, 12), 16)).toBeGreaterThan(1_001)
}
