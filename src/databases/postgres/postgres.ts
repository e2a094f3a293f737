import { type Clock, makeGid, systemClock } from '../../base/index.ts'
import type { BeginOptions, BranchIdentity, BranchSession, LockWaitSource, Resource } from '../sql/index.ts'
import {
  assertPool,
  assertUsable,
  isSequelize,
  LOCK_QUERY_MS_MAX,
  once,
  overSequelize,
  PoolWatch,
  ResourceMisconfiguredError,
  type SequelizeShape,
  type SharedPool,
  SqlResource,
  StatementQueue,
  sharedPool,
  watchCopies,
  withSession,
} from '../sql/index.ts'
import { PostgresSteps } from './branch/branch.ts'
import { BranchStatements, countSlots } from './branch/branch-statements.ts'
import { EagerWatch } from './branch/eager-watch.ts'
import { explainInvisibleWrites, seesForeignWrites } from './branch/foreign-writes.ts'
import { MarkerKeeper } from './branch/marker-keeper.ts'
import { beginning, markerSql, Opening, openingSql } from './branch/opening.ts'
import { RunningLock } from './branch/running-lock.ts'
import { PostgresDecisions } from './decisions.ts'
import { examinePostgres, examineWitness } from './doctor-checks.ts'
import type { DriverSession, PostgresDriver } from './driver.ts'
import { keepsSession, POSTGRES_ERRORS } from './errors.ts'
import { PostgresInDoubt } from './in-doubt.ts'
import { inspectPostgres, postgresBlockers } from './in-doubt-report.ts'
import { keySchema } from './keys.ts'
import { postgresLockView } from './lock-view.ts'
import { cancelPostgresWait, postgresLockWaits } from './lock-waits.ts'
import { examineHelpers } from './ordering/helper-setup.ts'
import { Helpers } from './ordering/helpers.ts'
import { closeGate, orderedRules, PostgresOrderedBranch } from './ordering/ordered-branch.ts'
import { ambientPgPool } from './pg/ambient-pool.ts'
import { addPgParticipant, watchPgClass } from './pg/class-watch.ts'
import { pgDriver } from './pg/driver.ts'
import type { PgPoolShape } from './pg/shapes.ts'
import { ambientSql } from './postgres-js/ambient-sql.ts'
import { assertReservable, postgresJsDriver } from './postgres-js/driver.ts'
import { addSqlParticipant } from './postgres-js/raw-pool.ts'
import { identifyServer, modesOf, targetOf } from './server.ts'
import { readServerProfile, surveyPostgres } from './setup-check.ts'
import { commitDurably } from './standby-wait.ts'
import { postgresRules } from './statement-rules.ts'
import { PostgresWitness } from './witness.ts'

/** Options of `postgres()`. */
export interface PostgresOptions {
  /** The name under which coordinators know this database. */
  readonly name: string
  /**
   * Whether branches are refused (RESOURCE_EXHAUSTED, retryable) before the server's `max_prepared_transactions` slots
   * run out. A tenth of them is reserved for running transactions. Costs one short statement a second. Default: true.
   */
  readonly admission?: boolean
  /** Refuses branches when the server has this number of prepared ones, even if it has slots for more. */
  readonly preparedMax?: number
  /**
   * A second pool to the same database, with the same user, for ending prepared branches. Needed when the first one
   * connects through a pooler in transaction mode: if all its server connections wait for a row that a prepared branch
   * has locked, none is left to end that branch. Give it an address that bypasses the pooler; a few sessions are
   * enough.
   */
  readonly settle?: PostgresPool
  /**
   * The table in which every prepared branch writes a row, so that a commit that a failover has lost is detected. Default:
   * `public.concordat_witness`. With `false`, branches write no rows. Set the same value in the coordinators' `resources`.
   */
  readonly witness?: boolean | string
  /** Leaves `synchronous_commit = off` as it is, although a crash can then lose a transaction in this database alone. Default: false. */
  readonly allowUnflushed?: boolean
  /** The clock for timeouts. Tests may replace it. */
  readonly clock?: Clock
}

// biome-ignore lint/suspicious/noExplicitAny: only a callback's position in an overload is matched
type AnyCallback = any

/** A `pg` Pool, or the `sql` function of the `postgres` package. */
export type PostgresPool =
  { connect(): Promise<unknown>; end(): Promise<unknown> } | { reserve(): Promise<unknown>; end(): Promise<unknown> }

/** The client that `Pool` hands out: pg's PoolClient, or postgres.js's ReservedSql. */
export type PostgresSession<Pool> = Pool extends { reserve(): Promise<infer Session> }
  ? Session
  : Pool extends { connect: { (): Promise<infer Session>; (callback: AnyCallback): void } }
    ? Session
    : Pool extends { connect(): Promise<infer Session> }
      ? Session
      : never

/**
 * A PostgreSQL database as `postgres` returns it: a participant, and its pool for plain calls. Within `transaction()`
 * these run in the database's branch; outside of one they are the pool's own.
 */
export type PostgresDatabase<Pool> = Resource<PostgresSession<Pool>> & {
  /** The pool, for code that takes one (an ORM). Its own BEGIN and COMMIT are savepoints within a transaction. */
  readonly pool: Pool
} & (Pool extends { reserve(): Promise<unknown> }
    ? {
        /** postgres.js's tag function; the same as `pool`. */
        readonly sql: Pool
      }
    : Pool extends { query: infer Query }
      ? {
          /** The pool's `query`. */
          readonly query: Query
        }
      : unknown)

/**
 * A PostgreSQL database (13 or newer) as a participant. Transactions with other participants need `max_prepared_transactions` above 0.
 *
 * @param pool a `pg` Pool or a postgres.js `sql` function; the application stays its owner and closes it
 * @throws DriverMissingError when `pool` is of another kind
 * @example
 * import { postgres } from 'concordat/postgres'
 * import pg from 'pg'
 *
 * const flights = postgres(new pg.Pool({ connectionString: process.env.FLIGHTS_URL }), { name: 'flights' })
 * await flights.query('select 1') // an ordinary query
 * await concordat.transaction(() => flights.query('delete from seats')) // part of the transaction
 */
export function postgres<Pool extends PostgresPool>(pool: Pool, options: PostgresOptions): PostgresDatabase<Pool>
/**
 * The PostgreSQL database of a Sequelize 6 instance as a participant. From now on, the instance works in the surrounding transaction.
 *
 * @example
 * import { postgres } from 'concordat/postgres'
 * import { DataTypes, Sequelize } from 'sequelize'
 *
 * const sequelize = new Sequelize(process.env.FLIGHTS_URL!)
 * const Seat = sequelize.define('seat', { guest: DataTypes.TEXT })
 * const flights = postgres(sequelize, { name: 'flights' })
 * await concordat.transaction(() => Seat.create({ guest: 'Ann' }))
 */
export function postgres(sequelize: SequelizeShape, options: PostgresOptions): Resource<unknown>
// Again, because `ReturnType` takes the last signature, and arguments of the type `any` the first.
export function postgres<Pool extends PostgresPool>(pool: Pool, options: PostgresOptions): PostgresDatabase<Pool>
export function postgres(pool: PostgresPool | SequelizeShape, options: PostgresOptions): Resource<unknown> {
  return isSequelize(pool)
    ? overSequelize('postgres', pool, (own) => overPool<PostgresPool>(own, options))
    : overPool(pool, options)
}

function overPool<Pool extends PostgresPool>(pool: Pool, options: PostgresOptions): PostgresDatabase<Pool> {
  const { clock = systemClock } = options
  const driver = postgresDriver<PostgresSession<Pool>>(pool, clock)
  const shared = sharedPool(pool, options.name)
  const resource = new PostgresResource<PostgresSession<Pool>>(options, driver, async () => {}, shared)
  const watch = PoolWatch.ofPool(resource, pool, isPg(pool) ? 'connect' : undefined, {
    access: { resource: options.name, driver, errors: POSTGRES_ERRORS, clock, pool: shared },
    runIn: (session) => async (sql) => (await session.run(sql)).rows,
    keepsSession,
  })
  if (isPg(pool)) {
    addPgParticipant(pool as PgPoolShape, options.name)
    const ambient = ambientPgPool(pool, resource)
    const query = (ambient as { query?: unknown }).query
    return Object.assign(resource, { pool: ambient, query }) as unknown as PostgresDatabase<Pool>
  }
  addSqlParticipant(pool, watch)
  // A library may reach the same database through the other driver.
  watchCopies(watchPgClass)
  const sql = ambientSql(pool, resource)
  return Object.assign(resource, { pool: sql, sql }) as unknown as PostgresDatabase<Pool>
}

/** The driver behind `pool`. @throws DriverMissingError when it is of neither kind */
export function postgresDriver<Client>(pool: PostgresPool, clock = systemClock): PostgresDriver<Client> {
  assertPool('postgres', pool)
  if (isPg(pool)) return pgDriver(pool as PgPoolShape, clock)
  assertReservable(pool)
  return postgresJsDriver(pool, clock)
}

/** postgres.js's sql is a function; a pg Pool is an object with connect(). */
function isPg(pool: PostgresPool): boolean {
  return 'connect' in pool && typeof pool.connect === 'function'
}

/** See `postgres`. */
export class PostgresResource<Client> extends SqlResource<Client, DriverSession<Client>> implements Resource<Client> {
  readonly kind = 'postgres'
  readonly inDoubt: PostgresInDoubt
  readonly lockWaits: LockWaitSource
  readonly ordering: Helpers
  /** The option `settle`. */
  readonly settlePool: PostgresPool | undefined
  readonly #witness: PostgresWitness | undefined
  readonly #allowsUnflushed: boolean
  #statements: BranchStatements | undefined
  /** The first branch examines the server in its own session; a second one could exhaust the pool. */
  readonly #setUp = once(async (session: DriverSession<Client>) => {
    const problems = await surveyPostgres(session.run)
    const ofOnePhase = problems.filter(({ what }) => what !== 'preparedTransactionsOff')
    assertUsable(this.name, ofOnePhase)
    const profile = await readServerProfile(this.name, session)
    const statements = new BranchStatements(profile, this.access.clock)
    statements.canPrepare = ofOnePhase.length === problems.length
    statements.allowsUnflushed = this.#allowsUnflushed
    return statements
  })

  constructor(options: PostgresOptions, driver: PostgresDriver<Client>, close: () => Promise<void>, pool?: SharedPool) {
    const { name, clock = systemClock, admission = true, preparedMax, settle } = options
    const access = { resource: name, driver, errors: POSTGRES_ERRORS, clock, pool }
    const witness = PostgresWitness.of(name, options.witness)
    super(
      { access, phaseTwo: settle && postgresDriver<Client>(settle, clock), admission, preparedMax },
      {
        targetOf,
        identify: identifyServer,
        inspect: ({ run }, cluster, scope) => inspectPostgres(run, cluster, scope),
        examine: async (session) => [
          ...(await examinePostgres(session.run, clock)),
          ...(await examineWitness(session.run, witness)),
          ...(await examineHelpers(session)),
        ],
        check: async ({ run }) => {
          const problems = await surveyPostgres(run)
          const canPrepare = problems.every(({ severity }) => severity !== 'fatal')
          return witness !== undefined && canPrepare ? [...problems, ...(await witness.check(run))] : problems
        },
        blockers: ({ run }) => postgresBlockers(run),
        decisions: () => new PostgresDecisions(),
        keySchema,
        queryIn: (session, commitsDurably) => async (sql) =>
          commitsDurably && sql.startsWith('COMMIT')
            ? commitDurably(session, sql).then(() => [])
            : (await session.run(sql)).rows,
      },
    )
    this.settlePool = settle
    this.#witness = witness
    this.#allowsUnflushed = options.allowUnflushed === true
    this.inDoubt = new PostgresInDoubt(this.direct, witness, close)
    this.ordering = new Helpers(settle === undefined ? access : { ...this.direct, pool: undefined })
    this.lockWaits = {
      list: (sessions) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => postgresLockWaits(run, sessions)),
      cancel: (wait) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => cancelPostgresWait(run, wait)),
      view: postgresLockView((work) => withSession(this.direct, LOCK_QUERY_MS_MAX, ({ run }) => work(run))),
    }
  }

  protected open(held: DriverSession<Client>, identity: BranchIdentity, options: BeginOptions) {
    // The first branch may stay the only one, and then commits without PREPARE.
    const mustPrepare = options.detaches === true || (identity.branch > 0 && options.mayStayUnprepared !== true)
    const admit = (): Promise<void> | undefined => this.slots?.admit(() => countSlots(held.run), options.signal)
    const { seesForeignWrites, canPrepare, catalog } = this.#statements ?? {}
    const isStale = catalog?.survey.claimRefresh() !== false
    const witness = options.needsNoWitness === true ? undefined : this.#witness
    const isChecked = seesForeignWrites && (canPrepare || !mustPrepare) && !isStale && witness?.isEnsured !== false
    const ready = isChecked ? admit() : this.#checkServer(held, mustPrepare, isStale, witness).then(admit)
    const begin = () => this.#begin(held, identity, options, witness)
    return ready === undefined ? begin() : ready.then(begin)
  }

  /** Asks again as long as something is missing, because an operator may have changed a setting or granted a privilege. */
  async #checkServer(
    held: DriverSession<Client>,
    mustPrepare: boolean,
    isStale: boolean,
    witness: PostgresWitness | undefined,
  ): Promise<void> {
    const statements = await this.#setUp(held)
    this.#statements = statements
    if (mustPrepare && !statements.canPrepare) assertUsable(this.name, await surveyPostgres(held.run))
    statements.canPrepare ||= mustPrepare
    statements.seesForeignWrites ||= await seesForeignWrites(held.run)
    const problem = statements.seesForeignWrites ? undefined : await explainInvisibleWrites(held.run)
    if (problem !== undefined) throw new ResourceMisconfiguredError(this.name, problem)
    if (witness?.isEnsured === false) await witness.ensure(held.run)
    if (isStale) await statements.catalog.refresh(held.run)
  }

  #begin(
    held: DriverSession<Client>,
    identity: BranchIdentity,
    options: BeginOptions,
    witness: PostgresWitness | undefined,
  ): BranchSession<Client> | Promise<BranchSession<Client>> {
    const { resource, clock } = this.access
    const { mayDeferBegin, ordering, detaches } = options
    const statements = this.#statements!
    const begin = beginning(options, statements.profile)
    const { hasServerSessionId, checksConnection } = statements.profile
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    const gateMs = ordering?.excludesWritersMs
    const defers = mayDeferBegin === true && gateMs === undefined && hasServerSessionId && held.pipeline !== undefined
    const opening = defers ? new Opening(resource, held, begin) : undefined
    const hasServerEnded = (): boolean => opening?.hasEnded ?? held.isInTransaction === false
    const { syntax, hasEagerServer } = statements.catalog
    const rules = ordering === undefined ? postgresRules(syntax) : orderedRules(postgresRules(syntax))
    const eager = hasEagerServer ? new EagerWatch(statements, held.run) : undefined
    const watches = defers ? eager : new MarkerKeeper(markerSql(gid), syntax, held.run, eager)
    const showsRunning = options.showsRunning === true && statements.profile.mayLock
    const checks = showsRunning ? new RunningLock(identity.txid, held, opening, watches) : watches
    const readModes = () => modesOf(held)
    const queue = new StatementQueue({ gid, resource, rules, clock, opening, hasServerEnded, checks, readModes })
    const ordered = ordering && new PostgresOrderedBranch(this.ordering, held, queue)
    const steps = new PostgresSteps({ held, queue, statements, checks, opening, ordered, slots: this.slots, witness })
    const branch = this.branchOf(held, queue, steps, hasServerSessionId, detaches)
    if (ordered !== undefined) Object.assign(branch, { ordered })
    if (defers) return branch
    return held
      .run(openingSql(gid, begin, !held.canCancel && checksConnection))
      .then(() => (gateMs === undefined ? branch : closeGate(held.run, gateMs).then(() => branch)))
  }
}
