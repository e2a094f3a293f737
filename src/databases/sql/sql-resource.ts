import type { ClusterId } from '../../base/index.ts'
import { type Blocker, BlockerSearch } from './blockers.ts'
import { BranchLifecycle } from './branch/branch-lifecycle.ts'
import type { BranchSteps } from './branch/branch-steps.ts'
import type { StatementQueue } from './branch/statement-queue.ts'
import type { DatabaseServer, PoolTarget, ServerIdentity } from './database-server.ts'
import type { DecisionStore, DecisionStoreOptions } from './decisions/decision-store.ts'
import { SqlDecisionStore } from './decisions/sql-decision-store.ts'
import type { DecisionDialect, Query } from './decisions/sql-decision-tables.ts'
import { ResourceMisconfiguredError } from './errors.ts'
import type { DatabaseInspector, InDoubtReport, InspectionScope, Observation } from './inspection.ts'
import type { KeyStore, KeyStoreOptions } from './keys/key-store.ts'
import { SqlKeyStore } from './keys/sql-key-store.ts'
import { LOCK_QUERY_MS_MAX } from './lock-waits.ts'
import { type Access, type ApplicationSession, CALL_MS_MAX, checkInSession, withSession } from './pooled-session.ts'
import type { BranchIdentity } from './prepared-branches.ts'
import { PreparedSlotGate } from './prepared-slot-gate.ts'
import type { BeginOptions, BranchSession, SetupProblem } from './resource.ts'
import { databaseNames } from './resource.ts'
import { sessionAllocator } from './session-allocator.ts'
import { beginInSession } from './session-request.ts'
import { SpareSessions } from './spare-sessions.ts'

/** The queries and tables that differ between the SQL databases, apart from those of branches. */
export interface ResourceDialect<Session> {
  /** See `DatabaseServer`. @param pool the application's */
  targetOf(pool: object): PoolTarget | undefined
  identify(session: Session): Promise<ServerIdentity>
  /** See `DatabaseInspector`. */
  inspect(session: Session, cluster: ClusterId | undefined, scope?: InspectionScope): Promise<InDoubtReport>
  examine(session: Session): Promise<readonly Observation[]>
  /** See `Resource`. */
  check(session: Session): Promise<readonly SetupProblem[]>
  blockers(session: Session): Promise<readonly Blocker[]>
  /** See `SqlDecisionStore` and `SqlKeyStore`. */
  decisions(): DecisionDialect<Session>
  keySchema(table: string): readonly string[]
  queryIn(session: Session, commitsDurably?: boolean): Query
}

interface Parts<Session extends ApplicationSession> {
  readonly access: Access<Session>
  /** A separate source of sessions for phase two, decisions and lock waits. */
  readonly phaseTwo?: Access<Session>['driver'] | undefined
  /** Whether branches pass a `PreparedSlotGate`. */
  readonly admission: boolean
  readonly preparedMax: number | undefined
}

/** What the resources of PostgreSQL and MySQL share. */
export abstract class SqlResource<Client, Session extends ApplicationSession<Client>> {
  readonly name: string
  readonly server: DatabaseServer
  readonly inspection: DatabaseInspector
  protected readonly access: Access<Session>
  /** Through `phaseTwo`, if there is one. */
  protected readonly direct: Access<Session>
  protected readonly slots: PreparedSlotGate | undefined
  readonly #phaseTwo: Parts<Session>['phaseTwo']
  readonly #dialect: ResourceDialect<Session>
  readonly #blockers: BlockerSearch
  readonly #spares: SpareSessions<Session>

  /** @throws ResourceMisconfiguredError unless `preparedMax` is a positive integer */
  constructor({ access, phaseTwo, admission, preparedMax }: Parts<Session>, dialect: ResourceDialect<Session>) {
    const { resource: name, driver, clock, pool } = access
    if (preparedMax !== undefined && !(Number.isInteger(preparedMax) && preparedMax >= 1)) {
      const what = `the option preparedMax is ${preparedMax}, and must be a positive integer`
      throw new ResourceMisconfiguredError(name, what)
    }
    this.name = name
    databaseNames.add(name)
    this.access = access
    this.#spares = new SpareSessions(access)
    this.direct = { ...access, driver: phaseTwo ?? this.#spares }
    this.slots = admission ? new PreparedSlotGate(name, clock, preparedMax) : undefined
    this.#phaseTwo = phaseTwo
    this.#dialect = dialect
    this.#blockers = new BlockerSearch(name, clock, () => withSession(this.direct, LOCK_QUERY_MS_MAX, dialect.blockers))
    let target: PoolTarget | undefined
    this.server = {
      get target() {
        target ??= pool && dialect.targetOf(pool.key)
        return target
      },
      identify: () => withSession(access, CALL_MS_MAX, dialect.identify),
      closeSession: async () => (await driver.acquire().catch(() => undefined))?.discard(),
    }
    this.inspection = {
      inDoubt: (...scope) => withSession(access, CALL_MS_MAX, (session) => dialect.inspect(session, ...scope)),
      examine: () => withSession(access, CALL_MS_MAX, dialect.examine).catch((error) => [unexamined(error)]),
    }
  }

  get sessionsMax(): number | undefined {
    return this.access.pool?.max()
  }

  get hasBranches(): boolean | undefined {
    return this.access.pool && sessionAllocator.isActive(this.access.pool)
  }

  get poolState(): string | undefined {
    return this.access.pool && sessionAllocator.describe(this.access.pool)
  }

  reserveSession(): (() => void) | undefined {
    return this.access.pool && sessionAllocator.reserve(this.access.pool)
  }

  keepSpareSession(): () => void {
    const endReservation = this.reserveSession()
    this.#spares.users += 1
    return () => {
      this.#spares.users -= 1
      endReservation?.()
    }
  }

  begin(identity: BranchIdentity, options: BeginOptions = {}): Promise<BranchSession<Client>> {
    const access = options.mayUseReserved === true ? { ...this.access, pool: undefined } : this.access
    return beginInSession(access, identity.txid, options.signal, (held) => this.open(held, identity, options))
  }

  decisionStore(options: DecisionStoreOptions): DecisionStore {
    const { queryIn, decisions } = this.#dialect
    return new SqlDecisionStore(this.direct, (session) => queryIn(session, true), decisions(), options)
  }

  keyStore(options: KeyStoreOptions): KeyStore {
    const { queryIn, decisions, keySchema } = this.#dialect
    return new SqlKeyStore({ access: this.access, queryIn, dialect: decisions(), schemaOf: keySchema }, options)
  }

  check(): Promise<readonly SetupProblem[]> {
    return checkInSession(this.access, this.#dialect.check)
  }

  /** Begins the database's transaction in `held`, and returns the result of `branchOf`. */
  protected abstract open(
    held: Session,
    identity: BranchIdentity,
    options: BeginOptions,
  ): BranchSession<Client> | Promise<BranchSession<Client>>

  /** @param hasServerSessionId see `BranchParts` */
  protected branchOf(
    held: Session,
    queue: StatementQueue,
    steps: BranchSteps<Session>,
    hasServerSessionId: boolean,
    detaches = false,
  ) {
    if (detaches) queue.work.effect = 'reads'
    const lendable = held.lend(queue)
    return new BranchLifecycle({
      gid: queue.gid,
      guard: () => held.guarded(lendable),
      lendable,
      queue,
      access: this.access,
      held,
      steps,
      hasServerSessionId,
      // This process would never learn that the branch has ended.
      slots: detaches ? undefined : this.slots,
      phaseTwo: this.#phaseTwo,
      blockers: this.#blockers,
    })
  }
}

function unexamined(error: Error): Observation {
  const isRefused = error instanceof ResourceMisconfiguredError
  const advice = isRefused
    ? "Correct the user, its privileges or the URL in the configuration's resources."
    : 'Is it running, and can this machine reach it at the URL in the configuration?'
  return { level: 'error', what: isRefused ? 'refused' : 'unreachable', message: error.message, advice }
}
