import { type Clock, makeGid, systemClock } from '../../base/index.ts'
import type { BeginOptions, BranchIdentity, BranchSession, LockWaitSource, Resource } from '../sql/index.ts'
import {
  assertUsable,
  CALL_MS_MAX,
  hasServerSessionId,
  isSequelize,
  LOCK_QUERY_MS_MAX,
  once,
  overSequelize,
  PoolWatch,
  type PreparedSlots,
  ResourceMisconfiguredError,
  type SequelizeShape,
  type SharedPool,
  SqlResource,
  StatementQueue,
  sharedPool,
  withSession,
} from '../sql/index.ts'
import { ambientMysqlPool } from './ambient-pool.ts'
import { MYSQL_STATEMENTS, MysqlSteps } from './branch.ts'
import { BranchLocks, ServerLocks } from './branch-locks.ts'
import { MysqlDecisions } from './decisions.ts'
import { examineMysql, examineWitness } from './doctor-checks.ts'
import { type MysqlPooledSession as HeldSession, isPromisePool, type MysqlDriver, mysqlDriver } from './driver.ts'
import { keepsSession, MYSQL_ERRORS } from './errors.ts'
import { MysqlInDoubt } from './in-doubt.ts'
import { inspectMysql, mysqlBlockers } from './in-doubt-report.ts'
import { keySchema } from './keys.ts'
import { beginXa } from './opening.ts'
import { LOCKING_BRANCH, RestartFence } from './ordering/restart-fence.ts'
import { identifyServer, readModes, targetOf } from './server.ts'
import { isMariadb, surveyMysql } from './setup-check.ts'
import type { Run } from './shapes.ts'
import { mysqlLockView } from './waits/lock-view.ts'
import { cancelMysqlWait, mysqlLockWaits } from './waits/lock-waits.ts'
import { addMysqlParticipant } from './watched-session.ts'
import { Witness } from './witness.ts'
import { xaRecover } from './xa.ts'

/** Options of `mysql()`. */
export interface MysqlOptions {
  /** The name under which coordinators know this database. */
  readonly name: string
  /**
   * The table in which every branch that writes also inserts a row, so that its outcome can be proven later. Default:
   * `concordat_witness`. With `false` there are no rows, and no evidence. Set the same value in the coordinators' `resources`.
   */
  readonly witness?: boolean | string
  /** Accepts a server whose `innodb_flush_log_at_trx_commit` is not 1, although a crash can then split a transaction. Default: false. */
  readonly allowUnflushed?: boolean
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
  const shared = sharedPool(pool, options.name)
  const resource = new MysqlResource<MysqlSession<Pool>>(options, driver, async () => {}, shared)
  const core = isPromisePool(pool) ? (pool.pool as object) : pool
  const access = { resource: options.name, driver, errors: MYSQL_ERRORS, clock, pool: shared }
  PoolWatch.ofPool(resource, core, 'getConnection', { access, runIn: ({ run }) => run, keepsSession })
  addMysqlParticipant(core, options.name)
  const ambient = ambientMysqlPool(pool, resource)
  const { query, execute } = ambient as { query?: unknown; execute?: unknown }
  return Object.assign(resource, { pool: ambient, query, execute }) as unknown as MysqlDatabase<Pool>
}

/** See `mysql`. */
export class MysqlResource<Client> extends SqlResource<Client, HeldSession<Client>> implements Resource<Client> {
  readonly kind = 'mysql'
  readonly inDoubt: MysqlInDoubt
  readonly lockWaits: LockWaitSource
  readonly ordering: RestartFence
  readonly #witness: Witness | undefined
  readonly #allowsUnflushed: boolean
  #isMariadb: boolean | undefined
  /** The first branch examines the server, in its own session before it begins. */
  readonly #setUp = once(async (held: HeldSession<Client>) => {
    const findings = await surveyMysql(held.run)
    assertUsable(this.name, findings)
    const id = (await held.run('SELECT CONNECTION_ID() AS id'))[0]?.id
    return {
      hasServerSessionId: hasServerSessionId(held, id),
      server: await ServerLocks.survey(held.run),
      whyNotPrepare: findings.find(({ what }) => what === 'binlogUnsafeXa')?.message,
    }
  })

  constructor(options: MysqlOptions, driver: MysqlDriver<Client>, close: () => Promise<void>, pool?: SharedPool) {
    const { name, preparedMax, clock = systemClock } = options
    const access = { resource: name, driver, errors: MYSQL_ERRORS, clock, pool }
    const witness = options.witness === false ? undefined : new Witness(name, options.witness)
    super(
      { access, admission: preparedMax !== undefined, preparedMax },
      {
        targetOf,
        identify: identifyServer,
        inspect: ({ run }, cluster, scope) => inspectMysql(run, cluster, scope),
        examine: async ({ run }) => [...(await examineMysql(run, clock)), await examineWitness(run, witness)],
        check: async ({ run }) => [...(await surveyMysql(run)), ...((await witness?.check(run)) ?? [])],
        blockers: ({ run }) => mysqlBlockers(run, clock),
        decisions: () => new MysqlDecisions(),
        keySchema,
        queryIn: ({ run }) => run,
      },
    )
    this.#witness = witness
    this.#allowsUnflushed = options.allowUnflushed === true
    this.inDoubt = new MysqlInDoubt(this.direct, witness, close, CALL_MS_MAX, this.#allowsUnflushed)
    this.ordering = new RestartFence(name, clock)
    const ask = <T>(work: (run: Run) => Promise<T>) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => work(run))
    this.lockWaits = {
      list: (sessions) =>
        ask(async (run) => {
          this.#isMariadb ??= await isMariadb(run)
          return mysqlLockWaits(run, sessions)
        }),
      // MariaDB misses them too, but a search would be futile, because it hides its metadata locks.
      missesCycles: () => this.#isMariadb !== true,
      cancel: (wait) => ask((run) => cancelMysqlWait(run, wait)),
      view: mysqlLockView(ask),
    }
  }

  override begin(identity: BranchIdentity, options: BeginOptions = {}): Promise<BranchSession<Client>> {
    if (options.ordering === undefined) return super.begin(identity, options)
    return this.ordering
      .whenOpen(() => super.begin(identity, options), options.signal)
      .then((branch) => Object.assign(branch, { ordered: LOCKING_BRANCH }))
  }

  protected async open(held: HeldSession<Client>, identity: BranchIdentity, options: BeginOptions) {
    const { isolation, ordering, signal, detaches } = options
    const { hasServerSessionId, server, whyNotPrepare } = await this.#setUp(held)
    const { isMariadb } = server
    this.#isMariadb = isMariadb
    this.inDoubt.mayHideBranches = isMariadb
    if (detaches && whyNotPrepare !== undefined) throw new ResourceMisconfiguredError(this.name, whyNotPrepare)
    const witness = await this.#witness?.rowFor(held.run)
    if (ordering !== undefined) await this.ordering.pass(held, witness, hasServerSessionId)
    if (this.slots !== undefined) await this.slots.admit(() => countSlots(held), signal)
    await held.refreshSurvey()
    const { resource, clock } = this.access
    const allowsUnflushed = this.#allowsUnflushed
    await beginXa(held, { resource, isMariadb, hasServerSessionId, allowsUnflushed }, identity, options)
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    const isSerializable = server.isSerializable(isolation)
    const locks = new BranchLocks({ server, held, isSerializable, hasWitness: witness !== undefined, detaches })
    const queue = new StatementQueue({
      gid,
      resource,
      rules: MYSQL_STATEMENTS,
      syntax: held.syntax,
      clock,
      readModes: () => readModes(held.run),
    })
    queue.observe((facts) => locks.observe(facts?.text))
    const facts = { isMariadb, hasServerSessionId, whyNotPrepare, onNoWitness: () => this.#witness?.invalidate() }
    const steps = new MysqlSteps({ held, queue, identity, clock, witness, locks, isSerializable, detaches, ...facts })
    const branch = this.branchOf(held, queue, steps, hasServerSessionId, detaches)
    // MariaDB identifies the holder of a share lock only if it has written, and at SERIALIZABLE every read takes one. With `ordering`, a
    // rollback to a savepoint that precedes InnoDB's first statement would release the read locks. After a failure, the commit tries again.
    if ((isMariadb && isSerializable) || ordering !== undefined) await steps.writeWitness('either')
    return Object.assign(branch, { unpreparedLocks: locks, escapesOnAbort: () => steps.escapesOnAbort() })
  }
}

/** The server has no limit of its own. */
async function countSlots({ run }: HeldSession<unknown>): Promise<PreparedSlots> {
  return { used: (await xaRecover(run)).length, limit: Number.POSITIVE_INFINITY }
}
