// @module-tag slow
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import { of } from 'rxjs'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Concordat, service, type Transaction } from '../../src/client/index.ts'
import { outside } from '../../src/exports/concordat.ts'
import { httpParticipant } from '../../src/participant/http/index.ts'
import type { Joining } from '../../src/participant/joining/index.ts'
import { participant } from '../../src/participant/service/index.ts'
import { mysqlJournal, postgresJournal } from '../../src/participant/sql-journal/index.ts'
import { refusalMessageOf } from '../../src/workflows/saga/execution/refusal.ts'
import { failure } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import { expiringClock, joiningOf, LoneCoordinator, Places, withMariadb } from './joining.support.ts'

/** SQLSTATEs: a serialization failure, a deadlock, a lock timeout, a full disk, a violated constraint and a trigger's exception. */
const FAILURES = [
  ['40001', true],
  ['40P01', true],
  ['55P03', true],
  ['53100', true],
  ['23505', false],
  ['P0001', false],
] as const

let places: Places
let fleet: LoneCoordinator
let concordat: Concordat

beforeAll(async () => {
  places = await Places.start(withMariadb)
  fleet = await LoneCoordinator.start(places)
  await places.stockPool.query(`
    create function fail(state text) returns void language plpgsql as $$ begin raise 'failed' using errcode = state; end $$;
    create function fail_late() returns trigger language plpgsql as $$ begin perform fail(new.state); return null; end $$;
    create table late_failures (state text);
    create constraint trigger late after insert on late_failures deferrable initially deferred
      for each row execute function fail_late()`)
})
afterAll(async () => {
  await fleet.stop()
  await places.close()
})

beforeEach(async () => {
  await places.clear()
  concordat = new Concordat({ coordinators: fleet.addresses, secret: SECRET, closeTimeoutMs: 500 })
  onTestFinished(() => concordat.close())
})

function note(what: string): Promise<unknown> {
  return places.stock.query('insert into entries values ($1)', [what])
}

function call<T>(tx: Transaction, joins: Joining, handler: () => Promise<T>): Promise<T> {
  return tx.call(async ({ ticket, report }) => {
    const result = await joins.run(ticket, handler)
    report(result.report)
    if (!result.ok) throw result.error
    return result.value
  })
}

async function expectAbort(
  work: Promise<unknown>,
  retryable: boolean,
  reason = retryable ? 'unreachable' : 'votedAbort',
): Promise<void> {
  const error = await failure(work)
  expect(error).toMatchObject({ code: 'TXN_ABORTED', reason, retryable })
  // A saga compensates after a refusal, and otherwise repeats its step.
  expect(refusalMessageOf(error) === undefined).toBe(retryable)
  await places.quiet()
  expect(await places.entries()).toEqual([])
}

describe('a service that joins', () => {
  test.each(FAILURES)('PREPARE fails with %s: the abort is retryable: %s', async (state, retryable) => {
    const joins = await joiningOf(fleet, { resources: [places.stock] })
    const work = concordat.transaction(async (tx) => {
      await note('caller')
      await call(tx, joins, () => places.stock.query('insert into late_failures values ($1)', [state]))
    })
    await expectAbort(work, retryable)
  })

  test('attempts repeats a transaction whose service lost its session before PREPARE', async () => {
    const joins = await joiningOf(fleet, { resources: [places.stock] })
    let attempts = 0
    await concordat.transaction({ attempts: 2 }, async (tx) => {
      attempts += 1
      await note(`caller ${attempts}`)
      await call(tx, joins, async () => {
        await note(`service ${attempts}`)
        const { rows } = await places.stock.query('select pg_backend_pid() as pid')
        if (attempts === 1)
          await outside(() => places.stock.query('select pg_terminate_backend($1, 10000)', [rows[0].pid]))
      })
    })
    await places.quiet()
    expect(await places.entries()).toEqual(['caller 2', 'service 2'])
  })

  test('the abort is retryable if the service has rolled the call back at its own time limit', async () => {
    const clock = expiringClock()
    const joins = await joiningOf(fleet, { resources: [places.stock], timeoutMaxMs: NEVER_MS }, clock)
    const work = concordat.transaction({ timeoutMs: NEVER_MS }, async (tx) => {
      await note('caller')
      await call(tx, joins, () => note('service').then(clock.expire))
    })
    await expectAbort(work, true, 'callFailed')
  })
})

describe('a service with its own handlers', () => {
  type Sql = { query(sql: string, values?: unknown[]): Promise<unknown> }
  let services = 0
  /** The longest name, to which an outcome may add a mark. */
  const nameOf = (number: number) => `payments-${number}`.padEnd(64, '-')

  function directory(): string {
    const path = mkdtempSync(join(tmpdir(), 'cdt-votes-'))
    onTestFinished(() => rmSync(path, { recursive: true, force: true }))
    return path
  }

  async function transactionWith(
    journal: unknown,
    prepare: (sql: Sql) => Promise<unknown>,
    work = async (_: Sql): Promise<unknown> => 0,
    worker: 'voter' | 'other instance' = 'voter',
  ): Promise<void> {
    const name = nameOf(services++)
    const options = {
      name,
      cluster: fleet.cluster,
      journal,
      prepare: async (_: unknown, sql: Sql = places.stockPool) => void (await prepare(sql)),
      commit: () => {},
      abort: () => {},
    }
    const voter = await participant({ ...options, coordinators: fleet.addresses } as never)
    onTestFinished(() => voter.close())
    // The coordinator has no URL for it.
    const payments = worker === 'voter' ? voter : await httpParticipant({ ...options, credentials: 'none' } as never)
    onTestFinished(() => payments.close())
    await until('the leader knows it', () => fleet.server.status().participants?.some((each) => each.name === name))
    await concordat.transaction(async (tx) => {
      await note('caller')
      const ticket = (await tx.enlist(service(name))).headers()['concordat-tx']!
      await outside(() => payments.work(ticket, (_, sql) => work(sql as never))).catch(() => {})
    })
  }

  describe.each([
    ['a directory', directory],
    ['a database', () => postgresJournal(places.stockPool, { create: true })],
  ])('and a journal in %s', (_, journal) => {
    test.each(FAILURES)('prepare throws %s: the abort is retryable: %s', async (state, retryable) => {
      const work = transactionWith(journal(), (sql) => sql.query('select fail($1)', [state]))
      await expectAbort(work, retryable)
    })
  })

  test.each([{ retryable: false }, { code: 'TXN_OUTCOME_UNKNOWN' }])(
    'an error with %o is not retryable, although its cause is transient',
    async (fields) => {
      const cause = Object.assign(new Error('connection reset'), { code: 'ECONNRESET' })
      const error = Object.assign(new Error('declined', { cause }), fields)
      await expectAbort(
        transactionWith(directory(), () => Promise.reject(error)),
        false,
      )
    },
  )

  describe('P10: an escape', { tags: ['mariadb'] }, () => {
    const commit = (sql: Sql) => sql.query('call commits()')
    const journal = () => mysqlJournal(places.mailPool!, { create: true })
    beforeAll(() => places.mailPool!.query('create procedure commits() begin commit; end'))

    async function expectEscape(work: Promise<unknown>): Promise<void> {
      const error = await failure(work)
      expect(error).toMatchObject({ code: 'BRANCH_ESCAPED', resources: [nameOf(services - 1)] })
      expect(await concordat.outcome((error as { cause: { txid: string } }).cause.txid)).toBe('unknown')
      await places.quiet()
      expect(await places.entries()).toEqual([])
    }

    test('in prepare is reported to the caller, and causes a warning', async () => {
      const warning = vi.spyOn(process, 'emitWarning')
      onTestFinished(() => warning.mockRestore())
      const work = transactionWith(journal(), async (sql) => {
        await commit(sql).catch(() => {})
        throw Object.assign(new Error('try again'), { retryable: true })
      })
      await expectEscape(work)
      expect(warning).toHaveBeenCalledWith(expect.stringContaining('BRANCH_ESCAPED'), expect.anything())
    })

    test('in work() is reported to a caller that tries to commit', async () => {
      await expectEscape(transactionWith(journal(), async () => {}, commit))
    })

    test('in work() is also reported by the vote of another instance', async () => {
      await expectEscape(transactionWith(journal(), async () => {}, commit, 'other instance'))
    })

    test.for(['work', 'prepare'])('in %s is reported although the pool is then full for seconds', async (where) => {
      const pool = mysql2.createPool({ uri: places.mailUrl!, connectionLimit: 1 })
      onTestFinished(() => pool.end())
      let calls = 0
      const escapeOnce = async (sql: Sql): Promise<void> => {
        if (calls++ > 0) return
        pool.query('do sleep(3)').catch(() => {})
        await commit(sql)
      }
      const full = mysqlJournal(pool, { create: true, timeoutMs: 2_000 })
      const nothing = async (): Promise<void> => {}
      await expectEscape(
        where === 'work'
          ? transactionWith(full, nothing, escapeOnce, 'other instance')
          : transactionWith(full, escapeOnce),
      )
    })
  })

  test('P10: a branch whose work() returns an Observable votes to abort', async () => {
    const work = transactionWith(
      directory(),
      async () => {},
      async () => of(1),
    )
    await expectAbort(work, false)
  })
})
