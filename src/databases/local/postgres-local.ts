import type { Gid } from '../../base/index.ts'
import type { DriverSession, PostgresPool, PostgresSession } from '../postgres/index.ts'
import {
  commitDurably,
  MarkerKeeper,
  POSTGRES_ERRORS,
  POSTGRES_STATEMENTS,
  postgresDriver,
  sqlStateOf,
} from '../postgres/index.ts'
import { BranchEscapedError, POSTGRES_SYNTAX, type StatementChecks } from '../sql/index.ts'
import type { LocalDriver, LocalSession, Rows } from './local-database.ts'

/** Serialization failure, deadlock, lock timeout, statement timeout. */
const CONFLICTS = new Set(['40001', '40P01', '55P03', '57014'])
const DIVISION_BY_ZERO = '22012'

/** Local transactions over a `pg` Pool or postgres.js's `sql`. @throws DriverMissingError */
export function postgresLocalDriver<Pool extends PostgresPool>(pool: Pool): LocalDriver<PostgresSession<Pool>> {
  const driver = postgresDriver<PostgresSession<Pool>>(pool)
  return {
    kind: 'postgres',
    errors: POSTGRES_ERRORS,
    rules: POSTGRES_STATEMENTS,
    acquire: async () => new PostgresLocalSession(await driver.acquire()),
    isConflict: (error) => CONFLICTS.has(sqlStateOf(error) ?? ''),
  }
}

class PostgresLocalSession<Client> implements LocalSession<Client> {
  readonly held: DriverSession<Client>

  constructor(held: DriverSession<Client>) {
    this.held = held
  }

  async begin(gid: Gid, limitMs: number): Promise<void> {
    await this.held.run(`BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE; ${settings(gid, limitMs)}`)
  }

  checks(gid: Gid, limitMs: number): StatementChecks {
    return new MarkerKeeper(settings(gid, limitMs), POSTGRES_SYNTAX, this.held.run)
  }

  async run(sql: string): Promise<Rows> {
    return (await this.held.run(sql)).rows
  }

  async commit(gid: Gid, last = 'SELECT'): Promise<void> {
    try {
      // One query string: if its first statement fails, the other two do not run.
      await commitDurably(
        this.held,
        `SELECT 1 / (current_setting('concordat.branch', true) = '${gid}')::int; ${last}; COMMIT`,
      )
    } catch (error) {
      if (sqlStateOf(error) === DIVISION_BY_ZERO) throw new BranchEscapedError(gid, { cause: error })
      throw error
    }
  }

  async rollBack(): Promise<void> {
    await this.held.run('ROLLBACK')
  }
}

/**
 * Transaction-local settings. An unflushed commit would be a vote that a crash loses, so `synchronous_commit = off` is
 * overridden; levels that wait for standbys are kept. The timeouts make a frozen process release its row locks.
 */
function settings(gid: Gid, limitMs: number): string {
  const limit = `'${Math.max(1, Math.ceil(limitMs))}'`
  return `SELECT set_config('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), true),
    set_config('statement_timeout', ${limit}, true), set_config('lock_timeout', ${limit}, true),
    set_config('idle_in_transaction_session_timeout', ${limit}, true), set_config('concordat.branch', '${gid}', true)`
}
