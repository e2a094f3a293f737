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
  assertPool,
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
  isSequelize,
  type KeyStore,
  type KeyStoreOptions,
  LOCK_QUERY_MS_MAX,
  type LockWaitSource,
  once,
  overSequelize,
  PoolWatch,
  PreparedSlotGate,
  ResourceMisconfiguredError,
  type SequelizeShape,
  type SharedPool,
  SqlDecisionStore,
  SqlKeyStore,
  StatementQueue,
  sessionAllocator,
  sharedPool,
  warnOnce,
  watchRawPool,
  withSession,
} from '../sql/index.ts'
import { postgresBranch } from './branch/branch.ts'
import { BranchRules } from './branch/branch-rules.ts'
import { BranchStatements, countSlots } from './branch/branch-statements.ts'
import { EagerWatch } from './branch/eager-watch.ts'
import { explainInvisibleWrites, seesForeignWrites } from './branch/foreign-writes.ts'
import { MarkerKeeper } from './branch/marker-keeper.ts'
import { markerSql, Opening, openingSql } from './branch/opening.ts'
import { PostgresDecisions } from './decisions.ts'
import { examinePostgres, examineWitness } from './doctor-checks.ts'
import type { DriverSession, PostgresDriver } from './driver.ts'
import { keepsSession, POSTGRES_ERRORS } from './errors.ts'
import { PostgresInDoubt } from './in-doubt.ts'
import { inspectPostgres, postgresBlockers } from './in-doubt-report.ts'
import { keySchema } from './keys.ts'
import { postgresLockView } from './lock-view.ts'
import { cancelPostgresWait, postgresLockWaits } from './lock-waits.ts'
import { observePgPool, observeSql } from './observe-pool.ts'
import { examineHelpers } from './ordering/helper-setup.ts'
import { Helpers } from './ordering/helpers.ts'
import { closeGate, PostgresOrderedBranch } from './ordering/ordered-branch.ts'
import { ambientPgPool } from './pg/ambient-pool.ts'
import { pgDriver } from './pg/driver.ts'
import type { PgClientShape, PgPoolShape } from './pg/shapes.ts'
import { ambientSql } from './postgres-js/ambient-sql.ts'
import { assertReservable, postgresJsDriver } from './postgres-js/driver.ts'
import { RawSqlWatch } from './postgres-js/raw-pool.ts'
import { postgresServer } from './server.ts'
import { readServerProfile, surveyPostgres } from './setup-check.ts'
import { commitDurably } from './standby-wait.ts'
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
   * Makes every prepared branch write a row to a table (`true` means `public.concordat_witness`), so that the
   * coordinators can detect acknowledged branches that a failover lost. Set it in the coordinators' `resources` too.
   * Default: no rows.
   */
  readonly witness?: boolean | string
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
  const access = { resource: options.name, driver, errors: POSTGRES_ERRORS, clock }
  const watch = PoolWatch.ofPool(pool, {
    inSession: (work) => withSession(access, CALL_MS_MAX, ({ run }) => work(async (sql) => (await run(sql)).rows)),
    autocommit: (send) => autocommit(access, keepsSession, send),
    observe: (each) => (isPg(pool) ? observePgPool(pool, each) : observeSql(pool, each)),
  })
  const resource = new PostgresResource<PostgresSession<Pool>>(
    options,
    // The postgres.js driver does not go through the methods that the watch observes.
    isPg(pool) ? driver : { acquire: () => watch.beforeUse()?.then(driver.acquire) ?? driver.acquire() },
    async () => {},
    sharedPool(pool, options.name),
  )
  watch.attach(resource)
  if (isPg(pool)) {
    watchRawPool<PgClientShape>(pool, options.name, 'connect', ({ processID }) => processID?.toString())
    const ambient = ambientPgPool(pool, resource)
    const query = (ambient as { query?: unknown }).query
    return Object.assign(resource, { pool: ambient, query }) as unknown as PostgresDatabase<Pool>
  }
  RawSqlWatch.of(pool).resource ??= options.name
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
export class PostgresResource<Client> implements Resource<Client> {
  readonly kind = 'postgres'
  readonly name: string
  readonly inDoubt: PreparedBranches
  readonly server: DatabaseServer
  readonly inspection: DatabaseInspector
  readonly lockWaits: LockWaitSource
  readonly ordering: CommitOrdering
  readonly #helpers: Helpers
  /** The option `settle`. */
  readonly settlePool: PostgresPool | undefined
  readonly #access: Access<DriverSession<Client>>
  readonly #phaseTwo: PostgresDriver<Client> | undefined
  readonly #blockers: BlockerSearch
  readonly #gate: PreparedSlotGate | undefined
  readonly #witness: PostgresWitness | undefined
  #statements: BranchStatements | undefined
  #rules: BranchRules | undefined
  /** Whether the server was seen to allow prepared transactions. */
  #canPrepare = false
  /** `seesForeignWrites` at the last `#checkServer`, which runs again after a change. */
  #sawForeignWrites = true
  /** The first branch surveys the server in its own session; a second one could exhaust the pool. */
  readonly #survey = once(async (session: DriverSession<Client>) => {
    const problems = await surveyPostgres(session.run)
    const ofOnePhase = problems.filter(({ what }) => what !== 'preparedTransactionsOff')
    assertUsable(this.name, ofOnePhase)
    this.#canPrepare = ofOnePhase.length === problems.length
    await this.#witness?.ensure(session.run)
    const profile = await readServerProfile(this.name, session)
    this.#rules = new BranchRules(profile.hasBackslashEscapes, this.#access.clock)
    if (profile.seesForeignWrites) await this.#rules.refresh(session.run)
    return new BranchStatements(profile, this.#witness, this.#access.clock)
  })

  constructor(
    { name, clock = systemClock, admission = true, preparedMax, settle, witness }: PostgresOptions,
    driver: PostgresDriver<Client>,
    close: () => Promise<void>,
    pool?: SharedPool,
  ) {
    this.name = name
    checkPreparedMax(name, preparedMax)
    this.#gate = admission ? new PreparedSlotGate(name, clock, preparedMax) : undefined
    this.#access = { resource: name, driver, errors: POSTGRES_ERRORS, clock, pool }
    this.settlePool = settle
    this.#phaseTwo = settle === undefined ? undefined : postgresDriver(settle, clock)
    this.#witness = PostgresWitness.of(name, witness)
    const access = this.#access
    const direct = { ...access, driver: this.#phaseTwo ?? driver }
    this.inDoubt = new PostgresInDoubt(direct, this.#witness, close)
    this.server = postgresServer(access, pool?.key)
    this.#helpers = new Helpers(settle === undefined ? access : { ...direct, pool: undefined })
    this.ordering = this.#helpers
    this.#blockers = new BlockerSearch(name, clock, () =>
      withSession(direct, LOCK_QUERY_MS_MAX, ({ run }) => postgresBlockers(run)),
    )
    this.inspection = {
      inDoubt: (cluster, scope) => withSession(access, CALL_MS_MAX, ({ run }) => inspectPostgres(run, cluster, scope)),
      examine: () =>
        examineInSession(access, async (session) => [
          ...(await examinePostgres(session.run, clock)),
          ...(await examineWitness(session.run, this.#witness)),
          ...(await examineHelpers(session)),
        ]),
    }
    this.lockWaits = {
      list: (sessions) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => postgresLockWaits(run, sessions)),
      cancel: (wait) => withSession(access, LOCK_QUERY_MS_MAX, ({ run }) => cancelPostgresWait(run, wait)),
      view: postgresLockView((work) => withSession(direct, LOCK_QUERY_MS_MAX, ({ run }) => work(run))),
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
    const { signal } = options
    const access = options.mayUseReserved === true ? { ...this.#access, pool: undefined } : this.#access
    // The first branch may stay the only one, and then commits without PREPARE.
    const mustPrepare = identity.branch > 0 && options.mayStayUnprepared !== true
    return beginInSession(access, identity.txid, signal, (held) => {
      const admit = (): Promise<void> | undefined => this.#gate?.admit(() => countSlots(held.run), signal)
      const isChecked =
        this.#statements?.seesForeignWrites === this.#sawForeignWrites && (this.#canPrepare || !mustPrepare)
      const ready = isChecked ? admit() : this.#checkServer(held, mustPrepare).then(admit)
      const open = () =>
        options.isStrict === true && (!this.#statements!.seesForeignWrites || this.#rules!.isStale)
          ? this.#openAfterForeignCheck(held, identity, options)
          : this.#open(held, identity, options)
      return ready === undefined ? open() : ready.then(open)
    })
  }

  async #checkServer(held: DriverSession<Client>, mustPrepare: boolean): Promise<void> {
    this.#statements ??= await this.#survey(held)
    this.#sawForeignWrites = this.#statements.seesForeignWrites
    // It is only for a warning, and the role may be unable to read the catalog.
    const problem = this.#sawForeignWrites ? undefined : await explainInvisibleWrites(held.run).catch(() => undefined)
    if (problem !== undefined) warnOnce(`database "${this.name}": ${problem}`)
    if (this.#canPrepare || !mustPrepare) return
    assertUsable(this.name, await surveyPostgres(held.run))
    this.#canPrepare = true
  }

  /** Asks again each time, because a foreign table may have been created, or the privileges granted. */
  async #openAfterForeignCheck(
    held: DriverSession<Client>,
    identity: BranchIdentity,
    options: BeginOptions,
  ): Promise<BranchSession<Client>> {
    const statements = this.#statements!
    const isVisible = statements.seesForeignWrites || (await seesForeignWrites(held.run))
    const problem = isVisible ? undefined : await explainInvisibleWrites(held.run)
    if (problem !== undefined) throw new ResourceMisconfiguredError(this.name, problem)
    statements.seesForeignWrites = isVisible
    if (isVisible) await this.#rules!.refresh(held.run)
    return this.#open(held, identity, options)
  }

  #open(
    held: DriverSession<Client>,
    identity: BranchIdentity,
    { isolation, mayDeferBegin, ordering, isStrict }: BeginOptions,
  ): BranchSession<Client> | Promise<BranchSession<Client>> {
    const { resource, clock } = this.#access
    const statements = this.#statements!
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    const gateMs = ordering?.excludesWritersMs
    const defers =
      mayDeferBegin === true &&
      gateMs === undefined &&
      statements.profile.hasServerSessionId &&
      held.pipeline !== undefined
    const opening = defers ? new Opening(resource, held, isolation) : undefined
    const hasServerEnded = (): boolean => opening?.hasEnded ?? held.isInTransaction === false
    const { plain, ordered, syntax, hasEagerServer } = this.#rules!
    const rules = ordering === undefined ? plain : ordered
    const eager = isStrict === true && hasEagerServer ? new EagerWatch(statements, syntax, held.run) : undefined
    const checks = defers ? eager : new MarkerKeeper(markerSql(gid), syntax, held.run, eager)
    const queue = new StatementQueue({ gid, resource, rules, clock, opening, hasServerEnded, checks, isStrict })
    const foreignWrites = isStrict === true ? 'refused' : 'allowed'
    const branch = postgresBranch({
      gid,
      queue,
      checks,
      opening,
      access: this.#access,
      held,
      statements,
      foreignWrites: statements.seesForeignWrites ? foreignWrites : 'invisible',
      slots: this.#gate,
      prepareObstacle: this.#prepareObstacle,
      phaseTwo: this.#phaseTwo,
      blockers: this.#blockers,
      ordered: ordering && new PostgresOrderedBranch(this.#helpers, held, queue),
    })
    if (defers) return branch
    return held
      .run(openingSql(gid, isolation, !held.canCancel && statements.profile.checksConnection))
      .then(() => (gateMs === undefined ? branch : closeGate(held.run, gateMs).then(() => branch)))
  }

  /** Asks again each time, because the operator may have changed the setting. */
  readonly #prepareObstacle = ({ run }: DriverSession<unknown>): Promise<string | undefined> | undefined => {
    if (this.#canPrepare) return undefined
    return surveyPostgres(run).then((problems) => {
      const off = problems.find(({ what }) => what === 'preparedTransactionsOff')
      this.#canPrepare = off === undefined
      return off?.message
    })
  }

  decisionStore(options: DecisionStoreOptions): DecisionStore {
    const access = { ...this.#access, driver: this.#phaseTwo ?? this.#access.driver }
    const queryIn = (session: DriverSession<Client>) => async (sql: string) =>
      sql.startsWith('COMMIT') ? commitDurably(session, sql).then(() => []) : (await session.run(sql)).rows
    return new SqlDecisionStore(access, queryIn, new PostgresDecisions(), options)
  }

  keyStore(options: KeyStoreOptions): KeyStore {
    const queryIn = (session: DriverSession<Client>) => async (sql: string) => (await session.run(sql)).rows
    return new SqlKeyStore(
      { access: this.#access, queryIn, dialect: new PostgresDecisions(), schemaOf: keySchema },
      options,
    )
  }

  check(): Promise<readonly SetupProblem[]> {
    return checkInSession(this.#access, async ({ run }) => [
      ...(await surveyPostgres(run)),
      ...((await this.#witness?.check(run)) ?? []),
    ])
  }
}
