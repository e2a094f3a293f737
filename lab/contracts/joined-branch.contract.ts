import { describe, expect, onTestFinished, test } from 'vitest'
import type { BeginOptions, BranchSession, Resource } from '../../src/databases/sql/resource.ts'
import { isRetryable } from '../../src/databases/sql/retryable.ts'
import { newIdentity } from './resource.contract.ts'

type Rows = readonly Record<string, unknown>[]

/** A pool with witness rows, which is closed at the end of the test. */
interface Pool {
  readonly resource: Resource<unknown>
  /** A plain call. */
  query(sql: string): Promise<Rows>
  /** Sends a statement with the parameter `$1`. */
  send(branch: BranchSession<unknown>, sql: string, value: number): Promise<unknown>
}

/** A new database with the table `seats (id, n)`, and its row 0. Its server never ends a wait for a lock. */
export interface JoinedWorld {
  connect(sessionsMax: number): Pool
  /** The number of sessions that wait in an UPDATE of `seats`. */
  waiting(): Promise<number>
  crash(): Promise<void>
}

const UPDATE = 'UPDATE seats SET n = n + 1 WHERE id = $1'
const READ = 'SELECT n FROM seats WHERE id = $1'

const FUNCTIONS = {
  postgres: [
    'CREATE FUNCTION peek(k int) RETURNS int LANGUAGE sql AS $$ SELECT n FROM seats WHERE id = k $$',
    'CREATE FUNCTION take(k int) RETURNS int LANGUAGE sql AS $$ UPDATE seats SET n = n + 1 WHERE id = k RETURNING n $$',
    'CREATE FUNCTION hold(k int) RETURNS int LANGUAGE sql AS $$ SELECT n FROM seats WHERE id = k FOR UPDATE $$',
    'CREATE FUNCTION guard(k int) RETURNS void LANGUAGE sql AS $$ SELECT pg_advisory_xact_lock(k) $$',
    "CREATE FUNCTION ring(k int) RETURNS void LANGUAGE sql AS $$ SELECT pg_notify('bell', '') $$",
  ],
  mysql: [
    'CREATE FUNCTION take(k int) RETURNS int DETERMINISTIC BEGIN UPDATE seats SET n = n + 1 WHERE id = k; RETURN 1; END',
    'CREATE FUNCTION hold(k int) RETURNS int DETERMINISTIC BEGIN DECLARE m int; SELECT n INTO m FROM seats WHERE id = k FOR UPDATE; RETURN m; END',
  ],
}

/** Sends a statement without parameters, in any driver. */
async function text({ session }: BranchSession<unknown>, sql: string): Promise<Rows> {
  const client = session as Record<'query' | 'unsafe', (sql: string) => Promise<Rows | { readonly rows: Rows }>>
  const result = await client[typeof session === 'function' ? 'unsafe' : 'query'](sql)
  return 'rows' in result ? result.rows : ((Array.isArray(result[0]) ? result[0] : result) as Rows)
}

/** What a joined call needs from the branches of a SQL database. */
export function joinedBranchContract(
  product: 'PostgreSQL' | 'MySQL' | 'MariaDB',
  makeWorld: () => Promise<JoinedWorld>,
) {
  const isPostgres = product === 'PostgreSQL'
  const SESSION = isPostgres ? 'SELECT pg_backend_pid() AS id' : 'SELECT CONNECTION_ID() AS id'

  async function open(sessionsMax = 1) {
    const world = await makeWorld()
    const [own, other] = [world.connect(sessionsMax), world.connect(2)]
    for (const sql of FUNCTIONS[own.resource.kind]) await other.query(sql)
    const begin = async (options: BeginOptions = {}, pool = own) => {
      const identity = newIdentity()
      const branch = await pool.resource.begin(identity, { detaches: true, mayDeferBegin: true, ...options })
      onTestFinished(() => branch.handOver())
      return { identity, branch, send: (sql: string) => pool.send(branch, sql, 0) }
    }
    /** Runs a call up to its response. */
    const call = async (...statements: string[]) => {
      const { identity, branch, send } = await begin()
      for (const sql of statements) await send(sql)
      const vote = await branch.prepare()
      await branch.handOver()
      return { identity, branch, vote }
    }
    const taken = async () => (await other.query('SELECT n FROM seats'))[0]?.n
    return { world, own, other, inDoubt: other.resource.inDoubt, begin, call, taken }
  }

  describe('the branch of a joined call', () => {
    test('leaves its session to the pool, and any other session ends it at once', async () => {
      const { own, inDoubt, call, taken } = await open()
      const session = await own.query(SESSION)
      // More than the server has slots for.
      for (let round = 0; round < 70; round++) {
        const { identity } = await call(UPDATE)
        expect(await inDoubt[round % 2 === 0 ? 'commit' : 'abort'](identity)).toEqual({ kind: 'done' })
      }
      expect(await taken()).toBe(35)
      expect(await own.query(SESSION)).toEqual(session)
    })

    if (!isPostgres)
      test('can be ended at once also if its session has to be closed', async () => {
        const { own, inDoubt, call, taken } = await open()
        const session = await own.query(SESSION)
        await own.query(product === 'MySQL' ? 'SET xa_detach_on_prepare = OFF' : 'CREATE TEMPORARY TABLE notes (n int)')
        expect(await inDoubt.commit((await call(UPDATE)).identity)).toEqual({ kind: 'done' })
        expect(await taken()).toBe(1)
        expect(await own.query(SESSION)).not.toEqual(session)
      })

    test('ends if it only read, and tells writes from locks', async () => {
      const { other, inDoubt, call, taken } = await open()
      const cases = {
        [READ]: ['readOnly', false],
        [`WITH seat AS (${READ}) SELECT n FROM seat`]: ['readOnly', false],
        [`${READ} FOR UPDATE`]: ['commit', false],
        'SELECT hold($1)': ['commit', false],
        'SELECT take($1)': ['commit', true],
        [UPDATE]: ['commit', true],
        ...(isPostgres && { 'SELECT peek($1)': ['readOnly', false], 'SELECT guard($1)': ['commit', false] }),
      }
      const isLocked = async (): Promise<boolean> => {
        const guard = isPostgres && (await other.query('SELECT 1 WHERE NOT pg_try_advisory_xact_lock(0)')).length > 0
        return guard || (await other.query('SELECT n FROM seats FOR UPDATE SKIP LOCKED')).length === 0
      }
      for (const [sql, [kind, hasWritten]] of Object.entries(cases)) {
        const { identity, branch, vote } = await call(sql)
        expect([vote.kind, branch.hasWritten, await isLocked()], sql).toEqual([kind, hasWritten, kind === 'commit'])
        expect(await inDoubt.abort(identity), sql).toEqual({ kind: kind === 'commit' ? 'done' : 'unknownGid' })
      }
      expect(await taken()).toBe(0)
    })

    if (isPostgres)
      test('is refused if a function has sent a notification', async () => {
        const { vote } = await (await open()).call('SELECT ring($1)')
        expect(vote).toMatchObject({ kind: 'abort', cause: { message: expect.stringContaining('outbox') } })
      })

    test('leaves evidence on request, even without a statement', async () => {
      const { inDoubt, begin } = await open()
      for (const [verb, outcome] of Object.entries({ commit: 'committed', abort: 'aborted' })) {
        const { identity, branch, send } = await begin()
        if (verb === 'abort') await send(READ)
        branch.leaveEvidence!()
        const { evidence } = (await branch.prepare()) as { readonly evidence?: string }
        await branch.handOver()
        expect([await inDoubt.evidence(identity, evidence), branch.hasWritten]).toEqual(['none', false])
        await inDoubt[verb as 'commit' | 'abort'](identity)
        expect(await inDoubt.evidence(identity, evidence)).toBe(outcome)
      }
    })

    test('names the prepared branch that it waits for, although waiters fill the pool', async () => {
      const { own, inDoubt, begin, call } = await open(3)
      onTestFinished(own.resource.keepSpareSession!())
      const holder = await call(UPDATE)
      const waiters = [await begin(), await begin()]
      const updates = [...waiters.map(({ send }) => send(UPDATE)), own.query(UPDATE.replace('$1', '0'))]
      const ended = Promise.allSettled(updates)
      const blockers = () => Promise.all(waiters.map(({ branch }) => branch.preparedBlockers!()))
      await expect.poll(blockers).toEqual([[holder.branch.gid], [holder.branch.gid]])
      await inDoubt.abort(holder.identity)
      await Promise.all([ended, ...waiters.map(({ branch }) => branch.abort())])
      expect(await blockers()).toEqual([[], []])
    })

    test('waits only briefly for a row or a table, and leaves the session unchanged', async () => {
      const { own, inDoubt, begin, call } = await open()
      const limits = `${SESSION}, ${isPostgres ? "current_setting('lock_timeout')" : '@@innodb_lock_wait_timeout, @@lock_wait_timeout'}`
      const session = await own.query(limits)
      const holder = await call(UPDATE)
      const { branch, send } = await begin({ lockWaitMs: 20 })
      expect(
        Object.values((await text(branch, limits))[0]!)
          .slice(1)
          .map(String),
      ).toEqual(isPostgres ? ['20ms'] : ['1', '1'])
      await expect(send(UPDATE)).rejects.toSatisfy(isRetryable)
      await Promise.all([branch.abort(), inDoubt.abort(holder.identity)])
      expect(await own.query(limits)).toEqual(session)
    })

    test('has a caller whose open branch shows that it runs', async () => {
      const { own, other, begin } = await open()
      const store = other.resource.decisionStore!({ table: 'decision', create: true })
      const session = await own.query(SESSION)
      for (const first of ['call', 'savepoint', 'setting'] as const) {
        const { identity, branch, send } = await begin({ detaches: false, showsRunning: true })
        const isRunning = (txid = identity.txid) => store.transact((tables) => tables.isRunning!(txid))
        if (first === 'setting' && isPostgres) await text(branch, 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')
        if (first === 'savepoint') for (const sql of ['SAVEPOINT s', 'ROLLBACK TO SAVEPOINT s']) await text(branch, sql)
        else await Promise.all([branch.beginNow!(), first === 'call' && send(UPDATE)])
        expect(await Promise.all([isRunning(), isRunning(), isRunning(newIdentity().txid)]), first).toEqual([
          true,
          true,
          false,
        ])
        await (first === 'call' ? branch.commitOnePhase() : branch.abort())
        expect(await own.query(SESSION)).toEqual(session)
        expect(await isRunning(), first).toBe(false)
      }
    })

    test('is ended through a pool that its waiters fill, also after a crash', async () => {
      const { world, own, call, taken } = await open(2)
      const { inDoubt } = own.resource
      onTestFinished(own.resource.keepSpareSession!())
      const { identity, branch } = await call(UPDATE)
      await world.crash()
      await expect.poll(() => inDoubt.list(identity.cluster)).toMatchObject([identity])
      const updates = [1, 2, 3, 4].map(() => own.query(UPDATE.replace('$1', '0')))
      await expect.poll(() => world.waiting()).toBe(2)
      const reads = [inDoubt.listOnPrimary!(identity.cluster), inDoubt.witnessed!([branch.gid])]
      expect(await Promise.all(reads)).toMatchObject([[identity], []])
      expect(await inDoubt.commit(identity)).toEqual({ kind: 'done' })
      await Promise.all(updates)
      expect(await taken()).toBe(5)
    })
  })
}
