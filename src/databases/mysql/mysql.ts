import { type Clock, makeGid, systemClock } from '../../base/index.ts'
import type {
  BeginOptions,
  BranchIdentity,
  BranchSession,
  DatabaseInspector,
  PreparedBranches,
  Resource,
  SetupProblem,
} from '../sql/index.ts'
import {
  type Access,
  assertUsable,
  autocommit,
  BlockerSearch,
  beginInSession,
  CALL_MS_MAX,
  type CommitOrdering,
  checkInSession,
  checkPreparedMax,
  type DatabaseServer,
  type DecisionStore,
  type DecisionStoreOptions,
  examineInSession,
  hasServerSessionId,
  isSequelize,
  type KeyStore,
  type KeyStoreOptions,
  LOCK_QUERY_MS_MAX,
  type LockWaitSource,
  once,
  overSequelize,
  PoolWatch,
  PreparedSlotGate,
  type PreparedSlots,
  type SequelizeShape,
  type SharedPool,
  SqlDecisionStore,
  SqlKeyStore,
  StatementQueue,
  sessionAllocator,
  sharedPool,
  watchRawPool,
  withSession,
} from '../sql/index.ts'
import { ambientMysqlPool, observeMysqlPool } from './ambient-pool.ts'
import { MYSQL_STATEMENTS, mysqlBranch } from './branch.ts'
import { BranchLocks, ServerLocks } from './branch-locks.ts'
import { MysqlDecisions } from './decisions.ts'
import { examineMysql, examineWitness } from './doctor-checks.ts'
import { type MysqlPooledSession as HeldSession, isPromisePool, type MysqlDriver, mysqlDriver } from './driver.ts'
import { keepsSession, MYSQL_ERRORS } from './errors.ts'
import { MysqlInDoubt } from './in-doubt.ts'
import { inspectMysql, mysqlBlockers } from './in-doubt-report.ts'
import { keySchema } from './keys.ts'
import { mysqlLockView } from './lock-view.ts'
import { LOCKING_BRANCH, RestartFence } from './ordering/restart-fence.ts'
import { mysqlServer } from './server.ts'
import { isMariadb, surveyMysql } from './setup-check.ts'
import type { CoreConnectionShape } from './shapes.ts'
import { cancelMysqlWait, mysqlLockWaits } from './waits/lock-waits.ts'
import { Witness } from './witness.ts'
import { xaRecover, xidLiteral } from './xa.ts'

/** Options of `mysql()`. */
export interface MysqlOptions {
  /** The name under which coordinators know this database. */
  readonly name: string
  /**
   * Every branch that writes also inserts a row into a table, so that its outcome can be proven later. Costs one
   * statement per branch.
   *
   * - Default: uses `concordat_witness` if that table exists or can be created.
   * - `true` or a table name: an unusable table is an error.
   * - `false`: no rows, and no evidence.
   */
  readonly witness?: boolean | string
  /**
   * Refuses branches (RESOURCE_EXHAUSTED, retryable) when the server has this many prepared ones. Default: no limit, as
   * the server has none of its own. Needs the privilege for `XA RECOVER`, which runs once a second.
   */
  readonly preparedMax?: number
  /** The clock for timeouts. Tests may replace it. */
  readonly clock?: Clock
}

// biome-ignore lint/suspicious/noExplicitAny: the callback's other parameter and result don't matter
type Any = any

/** A mysql2 pool, with promises or with callbacks. */
export interface MysqlPool {
  // biome-ignore lint/suspicious/noExplicitAny: accepts both kinds
  getConnection: any
}

/** The client that `Pool` hands out: mysql2's PoolConnection, of the promise or of the callback kind. */
export type MysqlSession<Pool> = Pool extends { getConnection(): Promise<infer Session> }
  ? Session
  : Pool extends { getConnection(callback: (error: Any, connection: infer Session) => Any): Any }
    ? Session
    : never

/**
 * A MariaDB or MySQL database as `mysql` returns it: a participant, and its pool for plain calls. Within
 * `transaction()` these run in the database's branch; outside of one they are the pool's own.
 */
export type MysqlDatabase<Pool> = Resource<MysqlSession<Pool>> & {
  /** The pool, for code that takes one (an ORM). Its own BEGIN and COMMIT are savepoints within a transaction. */
  readonly pool: Pool
} & (Pool extends { query: infer Query; execute: infer Execute }
    ? {
        /** The pool's `query`. */
        readonly query: Query
        /** The pool's `execute`. */
        readonly execute: Execute
      }
    : unknown)

/**
 * A MariaDB (10.5.2 or newer) or MySQL (8.0.29 or newer) database as a participant. Transactions write only to InnoDB tables.
 *
 * The pool's option `multipleStatements: true` saves round trips, most of all in MySQL. The pool stays the application's.
 *
 * @throws DriverMissingError when `pool` is not a mysql2 pool
 * @example
 * import { mysql } from 'concordat/mysql'
 * import mysql2 from 'mysql2/promise'
 *
 * const hotels = mysql(mysql2.createPool(process.env.HOTELS_URL!), { name: 'hotels' })
 * await hotels.query('select 1') // an ordinary query
 * await concordat.transaction(() => hotels.query('delete from nights')) // part of the transaction
 */
export function mysql<Pool extends MysqlPool>(pool: Pool, options: MysqlOptions): MysqlDatabase<Pool>
/**
 * The MariaDB or MySQL database of a Sequelize 6 instance with the dialect `mysql` as a participant. From now on, the instance works in
 * the surrounding transaction.
 *
 * @example
 * import { mysql } from 'concordat/mysql'
 * import { DataTypes, Sequelize } from 'sequelize'
 *
 * const sequelize = new Sequelize(process.env.HOTELS_URL!)
 * const Night = sequelize.define('night', { guest: DataTypes.TEXT })
 * const hotels = mysql(sequelize, { name: 'hotels' })
 * await concordat.transaction(() => Night.create({ guest: 'Ann' }))
 */
export function mysql(sequelize: SequelizeShape, options: MysqlOptions): Resource<unknown>
// Again, because `ReturnType` takes the last signature, and arguments of the type `any` the first.
export function mysql<Pool extends MysqlPool>(pool: Pool, options: MysqlOptions): MysqlDatabase<Pool>
export function mysql(pool: MysqlPool | SequelizeShape, options: MysqlOptions): Resource<unknown> {
  return isSequelize(pool)
    ? overSequelize('mysql', pool, (own) => overPool<MysqlPool>(own, options))
    : overPool(pool, options)
}

function overPool<Pool extends MysqlPool>(pool: Pool, options: MysqlOptions): MysqlDatabase<Pool> {
  const { clock = systemClock } = options
  const driver = mysqlDriver<MysqlSession<Pool>>(pool, clock)
  const resource = new MysqlResource<MysqlSession<Pool>>(
    options,
    driver,
    async () => {},
    sharedPool(pool, options.name),
  )
  const core = isPromisePool(pool) ? (pool.pool as object) : pool
  watchRawPool<CoreConnectionShape>(core, options.name, 'getConnection', ({ threadId }) => threadId?.toString())
  const access = { resource: options.name, driver, errors: MYSQL_ERRORS, clock }
  PoolWatch.ofPool(core, {
    inSession: (work) => withSession(access, CALL_MS_MAX, ({ run }) => work(run)),
    autocommit: (send) => autocommit(access, keepsSession, send),
    observe: (watch) => observeMysqlPool(core, watch),
  }).attach(resource)
  const ambient = ambientMysqlPool(pool, resource)
  const { query, execute } = ambient as { query?: unknown; execute?: unknown }
  return Object.assign(resource, { pool: ambient, query, execute }) as unknown as MysqlDatabase<Pool>
}

/** See `mysql`. */
export class MysqlResource<Client> implements Resource<Client> {
  readonly kind = 'mysql'
  readonly name: string
  readonly inDoubt: PreparedBranches
  readonly server: DatabaseServer
  readonly inspection: DatabaseInspector
  readonly lockWaits: LockWaitSource
  readonly ordering: CommitOrdering
  readonly #fence: RestartFence
  readonly #access: Access<HeldSession<Client>>
  readonly #witness: Witness | undefined
  readonly #blockers: BlockerSearch
  readonly #gate: PreparedSlotGate | undefined
  #isMariadb: boolean | undefined
  /** Once: the first branch surveys the server, in its own session before it begins. */
  readonly #survey = once(async (held: HeldSession<Client>) => {
    const findings = await surveyMysql(held.run)
    assertUsable(this.name, findings)
    const id = (await held.run('SELECT CONNECTION_ID() AS id'))[0]?.id
    return {
      hasServerSessionId: hasServerSessionId(held, id),
      server: await ServerLocks.survey(this.name, held.run),
      whyNotPrepare: findings.find(({ what }) => what === 'binlogUnsafeXa')?.message,
    }
  })

  constructor(
    { name, witness, preparedMax, clock = systemClock }: MysqlOptions,
    driver: MysqlDriver<Client>,
    close: () => Promise<void>,
    pool?: SharedPool,
  ) {
    this.name = name
    checkPreparedMax(name, preparedMax)
    this.#gate = preparedMax === undefined ? undefined : new PreparedSlotGate(name, clock, preparedMax)
    this.#access = { resource: name, driver, errors: MYSQL_ERRORS, clock, pool }
    this.#witness = witness === false ? undefined : new Witness(name, witness, clock)
    const access = this.#access
    this.inDoubt = new MysqlInDoubt(access, this.#witness, close)
    this.server = mysqlServer(access, pool?.key)
    this.#fence = new RestartFence(name, clock)
    this.ordering = this.#fence
    this.#blockers = new BlockerSearch(name, clock, () =>
      withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => mysqlBlockers(run, clock)),
    )
    this.inspection = {
      inDoubt: (cluster, scope) => withSession(access, CALL_MS_MAX, ({ run }) => inspectMysql(run, cluster, scope)),
      examine: () =>
        examineInSession(access, async ({ run }) => [
          ...(await examineMysql(run, clock)),
          await examineWitness(run, this.#witness),
        ]),
    }
    this.lockWaits = {
      list: (sessions) =>
        withSession(access, LOCK_QUERY_MS_MAX, async ({ run }) => {
          this.#isMariadb ??= await isMariadb(run)
          return mysqlLockWaits(run, sessions)
        }),
      // MariaDB misses them too, but a search would be futile, because it hides its metadata locks.
      missesCycles: () => this.#isMariadb !== true,
      cancel: (wait) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => cancelMysqlWait(run, wait)),
      view: mysqlLockView((work) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => work(run))),
    }
  }

  get sessionsMax(): number | undefined {
    return this.#access.pool?.max()
  }

  get hasBranches(): boolean | undefined {
    const { pool } = this.#access
    return pool && sessionAllocator.isActive(pool)
  }

  reserveSession(): (() => void) | undefined {
    const { pool } = this.#access
    return pool && sessionAllocator.reserve(pool)
  }

  get poolState(): string | undefined {
    const { pool } = this.#access
    return pool && sessionAllocator.describe(pool)
  }

  begin(identity: BranchIdentity, options: BeginOptions = {}): Promise<BranchSession<Client>> {
    if (options.ordering === undefined) return this.#begin(identity, options)
    return this.#fence
      .whenOpen(() => this.#begin(identity, options), options.signal)
      .then((branch) => Object.assign(branch, { ordered: LOCKING_BRANCH }))
  }

  async #begin(identity: BranchIdentity, options: BeginOptions): Promise<BranchSession<Client>> {
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    const { signal } = options
    const access = options.mayUseReserved === true ? { ...this.#access, pool: undefined } : this.#access
    return beginInSession(access, identity.txid, signal, async (held) => {
      const { hasServerSessionId, server, whyNotPrepare } = await this.#survey(held)
      this.#isMariadb = server.isMariadb
      const witness = await this.#witness?.rowFor(held.run)
      if (options.ordering !== undefined) await this.#fence.pass(held, witness, hasServerSessionId)
      if (this.#gate !== undefined) await this.#gate.admit(() => countSlots(held), signal)
      const { isolation, isStrict } = options
      // For the next transaction only: the session returns to its pool unchanged.
      if (isolation !== undefined) await held.run(`SET TRANSACTION ISOLATION LEVEL ${isolation.toUpperCase()}`)
      await held.run(`XA START ${xidLiteral(identity)}`)
      const { resource, clock } = this.#access
      const isSerializable = server.isSerializable(isolation)
      const locks = new BranchLocks({ server, held, isSerializable, hasWitness: witness !== undefined })
      const queue = new StatementQueue({ gid, resource, rules: MYSQL_STATEMENTS, syntax: held.syntax, clock, isStrict })
      queue.observe((text) => locks.observe(text))
      return mysqlBranch({
        gid,
        identity,
        queue,
        access: this.#access,
        held,
        hasServerSessionId,
        witness,
        onNoWitness: () => this.#witness?.invalidate(),
        slots: this.#gate,
        blockers: this.#blockers,
        locks,
        whyNotPrepare,
        isMariadb: server.isMariadb,
        // A rollback to a savepoint that precedes InnoDB's first statement would release the read locks.
        writesRowFirst: (server.isMariadb && isSerializable) || options.ordering !== undefined,
      })
    })
  }

  decisionStore(options: DecisionStoreOptions): DecisionStore {
    return new SqlDecisionStore(this.#access, ({ run }) => run, new MysqlDecisions(), options)
  }

  keyStore(options: KeyStoreOptions): KeyStore {
    const dialect = new MysqlDecisions()
    return new SqlKeyStore({ access: this.#access, queryIn: ({ run }) => run, dialect, schemaOf: keySchema }, options)
  }

  check(): Promise<readonly SetupProblem[]> {
    return checkInSession(this.#access, async ({ run }) => [
      ...(await surveyMysql(run)),
      ...((await this.#witness?.check(run)) ?? []),
    ])
  }
}

/** The server has no limit of its own. */
async function countSlots({ run }: HeldSession<unknown>): Promise<PreparedSlots> {
  return { used: (await xaRecover(run)).length, limit: Number.POSITIVE_INFINITY }
}
