import { randomBytes } from 'node:crypto'
import {
  awake,
  type Clock,
  type ClusterId,
  InvalidOptionsError,
  makeTxid,
  parseTxid,
  systemClock,
  type Txid,
  toError,
} from '../base/index.ts'
import type { AnyResource } from '../databases/sql/index.ts'
import { detached, stopIntercepting } from '../databases/sql/index.ts'
import type { CoordinatorClient, OutcomeSource, RecoverySource, ResolveReport } from '../protocol/index.ts'
import { tcpNetwork } from '../protocol/wire/index.ts'
import { pendingCommit, refuseNested } from './ambient.ts'
import { Background } from './background.ts'
import { DatabaseCommitter } from './commit/database-committer.ts'
import { Finisher } from './commit/finisher.ts'
import { LogCommitter } from './commit/log-committer.ts'
import { uncommittedBy } from './commit/uncommitted.ts'
import { RemoteCoordinators } from './connection/remote-coordinators.ts'
import { DECIDING_CLUSTER } from './deciding-database/clusters.ts'
import { CLAIM_LEAD_MS, DecisionClient } from './deciding-database/decision-client.ts'
import { checkBelowKeepMs, checkDeciding, type DecidingDatabaseOptions } from './deciding-database/options.ts'
import { WaitMonitor } from './deciding-database/waits/wait-monitor.ts'
import { DEFAULTS } from './defaults.ts'
import type { EmbeddedOptions } from './embedded.ts'
import { ConcordatClosedError, UnsupportedTransactionError } from './errors.ts'
import { KeyHomes } from './keys/key-homes.ts'
import { KeyedCalls } from './keys/keyed-calls.ts'
import { checkCallKey } from './keys/options.ts'
import {
  type CheckedTransactionOptions,
  COMMON_OPTIONS,
  type CommonOptions,
  type ConcordatOptions,
  checkCommon,
  checkFleet,
  checkOutcome,
  checkTransaction,
  type OutcomeOptions,
  type Settings,
} from './options.ts'
import { Outcomes, type TransactionOutcome } from './outcomes.ts'
import { Tracing } from './tracing.ts'
import type { TransactionOptions } from './transaction.ts'
import { type TransactionCallback, TransactionRunner } from './transaction-runner.ts'
import { TxidSource } from './txid-source.ts'

/** How long `ping` waits. Supervisors ask every few seconds. */
const PING_MS = 2_000

/** The seams that the simulator and tests replace. */
export interface ConcordatSeams {
  readonly clock?: Clock
  /** Returns a number from 0 to below 1, for jitter. */
  readonly random?: () => number
  readonly randomFill?: (bytes: Uint8Array) => void
  /** Lets the clean-up overtake a running transaction, as a wrong clock or a stalled process can. */
  readonly mayOutliveKeepMs?: boolean
}

/**
 * Runs transactions over many databases. Create one for the process and share it. It connects when the first transaction begins.
 *
 * @example
 * import { Concordat } from 'concordat'
 * import { mysql } from 'concordat/mysql'
 * import { postgres } from 'concordat/postgres'
 * import mysql2 from 'mysql2/promise'
 * import pg from 'pg'
 *
 * const flights = postgres(new pg.Pool({ connectionString: process.env.FLIGHTS_URL }), { name: 'flights' })
 * const hotels = mysql(mysql2.createPool(process.env.HOTELS_URL!), { name: 'hotels' })
 * const concordat = new Concordat({ decideIn: flights, resources: [flights, hotels], create: true })
 *
 * await concordat.transaction(async () => {
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 *   // If this statement fails, the seat is not booked either.
 *   await hotels.query('insert into nights values (?, ?)', [101, 'Ann'])
 * })
 */
export class Concordat {
  readonly #settings: Settings
  readonly #defaultOptions: CheckedTransactionOptions
  readonly #clock: Clock
  /** An embedded coordinator also names its databases. */
  readonly #coordinators: OutcomeSource & { readonly databases?: readonly AnyResource<unknown>[] }
  readonly #deciding: DecisionClient | undefined
  /** Every `timeoutMs` must be below it. */
  readonly #timeoutLimitMs: number
  readonly #background: Background
  readonly #outcomes: Outcomes
  readonly #transactions: TransactionRunner
  readonly #keyHomes: KeyHomes
  readonly #keyedCalls: KeyedCalls
  #clusterId: ClusterId | undefined
  #closing: Promise<void> | undefined

  /**
   * With `decideIn`, keeps the decisions in that database, and needs neither coordinators nor a disk. With `coordinators`, connects to
   * a fleet when the first transaction begins.
   *
   * @throws InvalidOptionsError
   */
  constructor(options: ConcordatOptions | DecidingDatabaseOptions)
  /** @internal See `Concordat.over`. */
  constructor(options: CommonOptions, coordinators: CoordinatorClient | undefined, seams?: ConcordatSeams)
  constructor(options: ConcordatOptions | CommonOptions, given?: CoordinatorClient, seams: ConcordatSeams = {}) {
    const { clock = systemClock, random = Math.random, randomFill, mayOutliveKeepMs = false } = seams
    const foundation = foundationOf(options, given, { clock, random, mayOutliveKeepMs })
    const { settings, coordinators, clusterId, timeoutLimitMs = Number.POSITIVE_INFINITY } = foundation
    const deciding = coordinators instanceof DecisionClient ? coordinators : undefined
    const { logger, decisionTimeoutMs, deadlockDetection } = settings
    if (!settings.interceptRejections) stopIntercepting()
    const common = { clock, random, logger, tracing: new Tracing(settings.tracer) }
    const background = new Background(common)
    const recorder = coordinators instanceof DecisionClient ? undefined : coordinators
    const finisher = new Finisher({ ...common, coordinators: recorder, deciding, background })
    const claims = deciding && { leadMs: deciding.settings.needsClaims ? CLAIM_LEAD_MS : undefined }
    const txids = new TxidSource({
      ...common,
      coordinators: deciding?.deciders.only ?? coordinators,
      randomFill,
      claims,
    })
    const outcomes = new Outcomes({
      ...common,
      source: coordinators,
      txids,
      clusterId: (waitMs) => this.#clusterId ?? this.#askClusterId(waitMs),
      isRunning: (txid) => this.#transactions.isRunning(txid),
      isClosed: () => this.#closing !== undefined,
    })
    this.#deciding = deciding
    this.#timeoutLimitMs = timeoutLimitMs
    this.#outcomes = outcomes
    this.#settings = settings
    this.#defaultOptions = checkTransaction({}, settings)
    this.#clock = clock
    this.#coordinators = coordinators
    this.#background = background
    this.#clusterId = clusterId
    const committing = {
      ...common,
      finisher,
      background,
      outcomes,
      decisionTimeoutMs,
      clusterId: () => this.#clusterId,
    }
    this.#transactions = new TransactionRunner({
      ...common,
      coordinators,
      txids,
      committer:
        coordinators instanceof DecisionClient
          ? new DatabaseCommitter(committing, coordinators)
          : new LogCommitter(committing, coordinators, txids),
      outcomes,
      deadlockDetection,
      decisionTimeoutMs,
      deciders: deciding?.deciders,
      services: deciding?.services,
      secret: settings.secret?.[0],
      recovery: deciding?.settings.needsClaims ? deciding.recovery : undefined,
      waits: deciding && new WaitMonitor({ settings: deciding.settings, deadlockDetection, ...common }),
      clusterId: (waitMs, signal) => this.#clusterId ?? detached(() => this.#askClusterId(waitMs, signal)),
    })
    this.#keyHomes = new KeyHomes({ ...common, options: settings.keys, deciding: deciding?.settings })
    this.#keyedCalls = new KeyedCalls({
      ...common,
      homes: this.#keyHomes,
      transactions: this.#transactions,
      uncommitted: (txid) => this.uncommitted(txid, []),
      onWait: () => deciding?.recovery.requestScans(),
    })
  }

  /**
   * Uses a coordinator client of your own, for example a scripted one in a test. `close()` closes it.
   *
   * @throws InvalidOptionsError
   */
  static over(coordinators: CoordinatorClient, options: CommonOptions = {}, seams: ConcordatSeams = {}): Concordat {
    return new Concordat(options, coordinators, seams)
  }

  /**
   * Starts a coordinator inside this process, for development and small services. The log format and the guarantees are the same as in a
   * fleet, but the log is on this machine's disk only, and nothing is decided while the process is down.
   *
   * It needs one process, and a disk that lasts and is never copied or shared. Only this directory can end the branches that a crash leaves
   * prepared.
   *
   * @throws InvalidOptionsError; WalLockedError when another process uses `data`; other errors of the log
   * @example
   * import { Concordat } from 'concordat'
   *
   * const concordat = await Concordat.embedded({ data: './decisions', resources: [flights, hotels] })
   */
  static async embedded(options: EmbeddedOptions): Promise<Concordat> {
    // Imported here, so applications that use a fleet don't load the log, the replica and the coordinator.
    const { openEmbedded } = await import('./embedded.ts')
    const coordinators = await awake(undefined, () => openEmbedded(options))
    const common = Object.entries(options).filter(([name]) => name in COMMON_OPTIONS)
    return new Concordat(Object.fromEntries(common), coordinators)
  }

  /**
   * Runs `callback` in a transaction, commits its work in all databases and services, and returns its result.
   * If the callback throws, all branches are rolled back, and `transaction()` throws the same error.
   *
   * With `attempts` above 1 the callback runs again after a `retryable` error, while `timeoutMs` is not over. Side effects outside of
   * the transaction, such as e-mails, then happen again.
   *
   * With a `key` it takes effect at most once, so the caller may repeat the call after any error.
   *
   * In the callback, and in all functions that it calls and awaits, plain calls of a resource (`flights.query()`, or an ORM over
   * `flights.pool`) are part of the transaction; see docs/guides/transactions.md.
   *
   * @throws TransactionAbortedError when the transaction could not commit: everything was rolled back
   * @throws BranchEscapedError instead of any other error, when work left a database's transaction and may be committed there
   * @throws OutcomeUnknownError when the outcome is not known yet; ask `outcome(txid)`
   * @throws CoordinatorUnavailableError when no coordinator sent the cluster's id in time: nothing was done
   * @throws RequestRefusedError when the coordinators refuse the certificate or token: nothing was done
   * @throws KeyReusedError, KeyPendingError, KeyResultError, KeyTableError with a `key`
   * @throws NestedTransactionError inside the callback of another transaction; UnsafeCallError if that one has failed
   * @throws ConcordatClosedError after `close()`; InvalidOptionsError
   * @example
   * const txid = await concordat.transaction(async (tx) => {
   *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
   *   await hotels.query('insert into nights values (?, ?)', [101, 'Ann'])
   *   return tx.txid
   * })
   */
  transaction<T>(callback: TransactionCallback<T>): Promise<T>
  transaction<T>(options: TransactionOptions, callback: TransactionCallback<T>): Promise<T>
  transaction<T>(first: TransactionOptions | TransactionCallback<T>, second?: TransactionCallback<T>): Promise<T> {
    try {
      return this.#transaction(first, second)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #transaction<T>(first: TransactionOptions | TransactionCallback<T>, second?: TransactionCallback<T>): Promise<T> {
    const [options, callback] = typeof first === 'function' ? [{}, first] : [first, second]
    if (typeof callback !== 'function') throw new InvalidOptionsError('callback', 'a function', callback)
    // Prisma and others take options last. Ignoring them here would silently drop the caller's timeout.
    if (typeof first === 'function' && second !== undefined)
      throw new InvalidOptionsError('options', 'the first argument, before the callback', second)
    const pending = pendingCommit()
    if (pending !== undefined) return pending.then(() => this.#transaction(first, second))
    refuseNested()
    const settings = options === first ? checkTransaction(options, this.#settings) : this.#defaultOptions
    checkBelowKeepMs(settings.timeoutMs, this.#timeoutLimitMs)
    const key = checkCallKey(options)
    this.#deciding?.recovery.transactionBegan()
    return key === undefined
      ? this.#transactions.run(settings, callback)
      : this.#keyedCalls.run(key, settings, callback)
  }

  /**
   * Asks how a transaction ended, for example after an OutcomeUnknownError. `aborted` is final, and needs proof: a transaction in a
   * single database, or one whose process died before it prepared a branch, leaves no record, and is `unknown` to other processes.
   *
   * @throws CoordinatorUnavailableError without `waitMs`, when no answer came within `timeoutMs`
   * @throws MalformedIdError, RequestRefusedError, ConcordatClosedError, InvalidOptionsError
   * @example
   * import { OutcomeUnknownError } from 'concordat'
   *
   * try {
   *   await concordat.transaction(async () => {
   *     await flights.query('delete from seats where guest = $1', ['Ann'])
   *     await hotels.query('delete from nights where guest = ?', ['Ann'])
   *   })
   * } catch (error) {
   *   if (!(error instanceof OutcomeUnknownError)) throw error
   *   console.log(await concordat.outcome(error.txid, { waitMs: 30_000 }))
   * }
   */
  async outcome(txid: string, options: OutcomeOptions = {}): Promise<TransactionOutcome> {
    const [id, settings] = [parseTxid(txid), checkOutcome(options)]
    if (this.#closing !== undefined) throw new ConcordatClosedError()
    return awake(this.#clock, () => detached(() => this.#outcomes.ask(id, settings)))
  }

  /**
   * Resolves when transactions can be decided: the deciding database answers, or the coordinators have a leader. For health checks.
   *
   * @throws CoordinatorUnavailableError after `timeoutMs` (default 2,000); RequestRefusedError, ConcordatClosedError
   */
  async ping({ timeoutMs = PING_MS }: { readonly timeoutMs?: number } = {}): Promise<void> {
    checkCommon({ timeoutMs })
    if (this.#closing !== undefined) throw new ConcordatClosedError()
    // This transaction is unknown, so the leader must ask the majority whether it still leads.
    const txid = makeTxid(this.#clock.wallMs(), randomBytes(10))
    await awake(this.#clock, () => this.#outcomes.ping(txid, timeoutMs))
  }

  /**
   * Ends the branches that dead processes left prepared, and reports those that remain. It also deletes old rows of a deciding database,
   * and expired keys. Running processes and coordinators do all this by themselves. Call it from a scheduled job if the application scales
   * to zero or is frozen between requests, and wherever you need the report.
   *
   * With coordinators, their leader scans its `resources` and HTTP services at once, and the report covers all applications of the cluster.
   * In other databases, services and stores, it sees only decided branches that were not acknowledged.
   *
   * @throws DecisionTablesError, ResourceUnavailableError with a deciding database
   * @throws CoordinatorUnavailableError when no leader answers within a minute; RequestRefusedError
   * @throws ConcordatClosedError
   * @example
   * const { inDoubt } = await concordat.resolve()
   */
  async resolve(): Promise<ResolveReport> {
    if (this.#closing !== undefined) throw new ConcordatClosedError()
    const recovery = this.#recoveryFor('resolve()')
    const resolve = async (): Promise<ResolveReport> => {
      const report = await recovery.resolve()
      const keys = await this.#keyHomes.deleteExpired(this.#coordinators.databases ?? [])
      return { ...report, deleted: report.deleted + keys }
    }
    return awake(this.#clock, () => detached(resolve))
  }

  /**
   * For a migration: the statements that create the tables of each deciding database, including the table of keys if that is their home.
   * Coordinators need no tables, so with them it has the statements for `keys.home`, or else is empty.
   *
   * @throws UnsupportedTransactionError if `decideIn` lists several kinds of databases; call `decisionSchema` then
   */
  get schema(): string {
    const home = this.#keyHomes.usual
    if (this.#deciding === undefined) return home === undefined ? '' : this.keySchema(home)
    const { deciders } = this.#deciding
    const [schema, other] = new Set(deciders.all.map(({ store }) => store.schema))
    if (other !== undefined)
      throw new UnsupportedTransactionError(
        'decideIn has several kinds of databases; call decisionSchema(database) for each',
      )
    return home !== undefined && deciders.of(home) !== undefined ? `${schema}${this.keySchema(home)}` : schema!
  }

  /** For a migration: the statements that create the decision tables in one database of `decideIn`. @throws InvalidOptionsError */
  decisionSchema(database: AnyResource<unknown>): string {
    const decider = this.#deciding?.deciders.all.find((each) => each.database === database)
    if (decider === undefined) throw new InvalidOptionsError('database', 'a database of decideIn', database?.name)
    return decider.store.schema
  }

  /** For a migration: the statements that create the table of idempotency keys in `home`. @throws InvalidOptionsError */
  keySchema(home: AnyResource<unknown>): string {
    return this.#keyHomes.schemaOf(home)
  }

  /**
   * The age of the oldest branch that recovery could not end, or 0. While it can't look for branches in some database, at least the time
   * since which it can't. Export it as a metric.
   *
   * With coordinators it is their leader's figure, and NaN until that is known. An embedded one knows it after its first scan. A fleet is
   * asked every five seconds from the first read on, and by `resolve()`. After 15 seconds without an answer, it is at least the time
   * since the last one.
   *
   * @throws RequestRefusedError while the leader denies access
   */
  get oldestInDoubtMs(): number {
    return this.#recoveryFor('oldestInDoubtMs').oldestInDoubtMs
  }

  /**
   * Refuses new transactions, waits for running ones, finishes their branches and closes the connections to the coordinators.
   * Transactions that run longer than `closeTimeoutMs` are aborted. The coordinators' resolver ends the branches that this process
   * can't. Your own pools stay open: close them afterwards.
   */
  close(): Promise<void> {
    this.#closing ??= awake(this.#clock, () => this.#close())
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** @internal The longest `timeoutMs` that `transaction()` accepts, for the defaults of sagas. */
  get timeoutMaxMs(): number {
    return this.#timeoutLimitMs - 1
  }

  /**
   * @internal The participants in which a committed transaction has not been committed yet.
   *
   * @param databases searched for prepared branches, with those of an embedded coordinator, if the coordinators can't tell
   * @param onSearch called before that search, except for a deciding database's own transactions, whose `resources` are complete
   * @throws CoordinatorUnavailableError, ResourceUnavailableError
   */
  async uncommitted(
    txid: Txid,
    databases: readonly AnyResource<unknown>[],
    onSearch?: () => void,
  ): Promise<readonly string[]> {
    if (this.#closing !== undefined) throw new ConcordatClosedError()
    const timeoutMs = DEFAULTS.outcomeTimeoutMs
    const clusterId = this.#clusterId ?? (await this.#askClusterId(timeoutMs))
    const reply = await this.#coordinators.inquire({ clusterId, txid, settle: false }, timeoutMs)
    const own = this.#deciding?.searchable ?? this.#coordinators.databases ?? []
    return uncommittedBy(reply, txid, own, databases, async () => {
      if (onSearch !== undefined && (await this.#deciding?.deciders.isForeign(txid)) !== false) onSearch()
    })
  }

  /** @internal The id of the cluster that decides the transactions. @throws CoordinatorUnavailableError */
  async cluster(): Promise<ClusterId> {
    return this.#clusterId ?? this.#askClusterId(DEFAULTS.outcomeTimeoutMs)
  }

  #recoveryFor(member: string): RecoverySource {
    const { recovery } = this.#coordinators
    if (recovery !== undefined) return recovery
    throw new UnsupportedTransactionError(`${member} needs a coordinator client that has the member recovery`)
  }

  async #askClusterId(timeoutMs: number, signal?: AbortSignal): Promise<ClusterId> {
    this.#clusterId = await this.#coordinators.clusterId({ timeoutMs, signal })
    return this.#clusterId
  }

  async #close(): Promise<void> {
    const { closeTimeoutMs, logger } = this.#settings
    await this.#transactions.close(closeTimeoutMs)
    this.#background.track(this.#keyHomes.close())
    await this.#background.idle(closeTimeoutMs)
    this.#background.track(this.#transactions.releaseDatabases())
    this.#background.stop()
    // The background work now hands its branches over to the resolver. A database that hangs must not delay close().
    await this.#background.idle(DEFAULTS.backoffMaxMs)
    const left = this.#background.size
    if (left > 0) logger.warn({ left }, 'closed with unfinished branches; recovery finishes them')
    await this.#coordinators
      .close()
      .catch((thrown) => logger.warn({ err: toError(thrown) }, 'the connections to the coordinators did not close'))
  }
}

interface Foundation {
  readonly settings: Settings
  readonly coordinators: CoordinatorClient | DecisionClient
  readonly clusterId: ClusterId | undefined
  readonly timeoutLimitMs?: number
}

function foundationOf(
  options: CommonOptions,
  given: CoordinatorClient | undefined,
  { clock, random, mayOutliveKeepMs }: Required<Omit<ConcordatSeams, 'randomFill'>>,
): Foundation {
  if (given !== undefined) return { settings: checkCommon(options), coordinators: given, clusterId: undefined }
  if ((options as Partial<DecidingDatabaseOptions> | undefined)?.decideIn === undefined) return overFleet(options)
  const { settings, deciding } = checkDeciding(options as DecidingDatabaseOptions)
  const timeoutLimitMs = deciding.isList && !mayOutliveKeepMs ? deciding.keepMs : Number.POSITIVE_INFINITY
  checkBelowKeepMs(settings.timeoutMs, timeoutLimitMs)
  const coordinators = new DecisionClient({ settings: deciding, clock, random, logger: settings.logger })
  return { settings, coordinators, clusterId: DECIDING_CLUSTER, timeoutLimitMs }
}

function overFleet(options: CommonOptions): Foundation {
  const { settings, fleet } = checkFleet(options as ConcordatOptions)
  const machine = { network: tcpNetwork(), clock: systemClock, random: Math.random }
  const coordinators = new RemoteCoordinators({ ...fleet, ...machine, logger: settings.logger })
  return { settings, coordinators, clusterId: fleet.clusterId }
}
