import { randomInt } from 'node:crypto'
import {
  awake,
  type Clock,
  consoleLogger,
  InvalidOptionsError,
  type Logger,
  option,
  systemClock,
} from '../../base/index.ts'
import type { Concordat } from '../../client/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { databaseOption, tableOptions } from '../../databases/sql/index.ts'
import {
  assertOutsideTransaction,
  checkConcordat,
  FailureLog,
  listLimit,
  type Retention,
  retentionOption,
} from '../sql-tables/index.ts'
import { checkSagaOptions } from './argument-checks.ts'
import { assertNotInCheckMode, checkMode } from './code-changes/check-mode.ts'
import { checkSagas, type SagaCheck } from './code-changes/saga-check.ts'
import { SagaDefinedError } from './errors.ts'
import { sagaRetention } from './journal/clean-up.ts'
import type { StrandedSagas } from './journal/code-registry.ts'
import type { SagaCount } from './journal/operations.ts'
import { SagaJournal } from './journal/saga-journal.ts'
import type { SagaRow, SagaState } from './journal/saga-rows.ts'
import { DEFAULT_SAGA_TABLE } from './journal/tables.ts'
import { checkName } from './json-values.ts'
import { RUNNER_MARK } from './runner/heartbeat.ts'
import type { SagaPoint } from './runner/runner-parts.ts'
import { SagaRunner } from './runner/saga-runner.ts'
import type { SagaCode, SagaFunction, SagaOptions } from './saga.ts'
import { SagaDefinition } from './saga-definition.ts'
import { type SagaView, sagaViewOf } from './saga-view.ts'

export interface SagasOptions {
  /**
   * The database that stores the sagas, as returned by `postgres()` or `mysql()`. Steps in this database need no
   * coordinator.
   */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly database: Resource<any>
  /**
   * The application that owns the sagas, the same in all of its processes. Up to 30 lowercase letters, digits, `_` and `-`. Another
   * application in the same database is refused until it has its own `table`.
   */
  readonly name: string
  /** Create missing tables at the start. Default false: create them in a migration (see `schema`). */
  readonly create?: boolean
  /**
   * The name of the main table, optionally schema-qualified. It is the prefix of the other tables' names. Default
   * `concordat_saga`.
   */
  readonly table?: string
  /**
   * How many sagas this process works on at a time. Those that wait, or pause between attempts, don't count. Default
   * 50. Retries use at most half of these slots, and sagas of the names that keep failing at most four fifths.
   */
  readonly concurrency?: number
  /**
   * Deletes each saga this long after it ends, in the background. Reusing its id then begins a new saga. Default: sagas
   * are kept.
   */
  readonly keepMs?: number
  /** Receives failures that are retried. Default: warnings on stderr. */
  readonly logger?: Logger
}

const checkOptions = option.object({
  database: databaseOption,
  name: option.text(
    'the name of your application, so that no other one runs its sagas: at most 30 lowercase letters, digits, _ and -',
    (name) => /^[a-z0-9_-]{1,30}$/.test(name),
  ),
  ...tableOptions(DEFAULT_SAGA_TABLE),
  concurrency: option.withDefault(option.whole(1, Number.POSITIVE_INFINITY, 'a whole number from 1'), 50),
  keepMs: retentionOption,
  logger: option.logger(consoleLogger),
} satisfies option.ChecksOf<SagasOptions>)
const CLOSE_MS = 10_000

/**
 * Long-running work that survives crashes, and compensates after a permanent failure. See docs/guides/sagas.md.
 *
 * @throws InvalidOptionsError
 * @example
 * import { sagas } from 'concordat/saga'
 * import { charge, refund } from './payments.js'
 *
 * const trips = sagas(concordat, { name: 'travel', database: flights, create: true })
 * const bookTrip = trips.define('book-trip', async (saga, { guest, seat }: { guest: string; seat: number }) => {
 *   const takeSeat = async () => void (await flights.query('insert into seats values ($1, $2)', [seat, guest]))
 *   await saga.step('seat', takeSeat, { compensate: () => flights.query('delete from seats where id = $1', [seat]) })
 *   await saga.call('pay', ({ key }) => charge(guest, key), { compensate: (_, { key }) => refund(key) })
 * })
 * await trips.start()
 * await bookTrip.run('trip-4711', { guest: 'Ann', seat: 7 })
 */
export function sagas(concordat: Concordat, options: SagasOptions): Sagas {
  checkConcordat(concordat)
  return new Sagas(concordat, options)
}

/** @internal Dependencies that tests replace. */
export interface SagaSeams {
  readonly journal?: SagaJournal
  readonly clock?: Clock
  /** A fraction from 0 to 1. */
  readonly random?: () => number
  readonly onPoint?: (point: SagaPoint) => Promise<void> | void
  readonly onTaken?: (saga: SagaRow) => void
}

/** The sagas of one application. */
export class Sagas {
  /** @internal */
  readonly clock: Clock
  /** @internal */
  readonly random: () => number
  /** @internal */
  readonly logger: Logger
  /** @internal The names of the sagas that this runner ignores while `everyCrash` tests them. */
  readonly underTest = new Set<string>()
  readonly #concordat: Concordat
  readonly #journal: SagaJournal
  readonly #options: SagasOptions
  readonly #codes = new Map<string, SagaCode>()
  readonly #runner: SagaRunner
  readonly #retention: Retention | undefined

  constructor(concordat: Concordat, options: SagasOptions, seams: SagaSeams = {}) {
    const { clock = systemClock, random = randomFraction, onPoint, onTaken } = seams
    const { name, database, table, concurrency, keepMs, logger } = checkOptions(options)
    checkMode()?.made.push(this)
    this.#concordat = concordat
    this.#options = options
    this.clock = clock
    this.random = random
    this.logger = logger
    this.#journal = seams.journal ?? new SagaJournal(concordat, database, table, name)
    this.#journal.allowCreate(options.create === true)
    if (keepMs !== undefined) this.#retention = sagaRetention(this.#journal.cleanUp, keepMs, clock, logger)
    this.#runner = new SagaRunner({
      concordat,
      journal: this.#journal,
      clock,
      random,
      logger,
      failures: new FailureLog(clock, logger),
      runner: `${randomId(random)}${RUNNER_MARK}`,
      concurrency,
      codeOf: (name) => this.#codes.get(name),
      names: () => [...this.#codes.keys()].filter((name) => !this.underTest.has(name)),
      reserveSession: () => database.reserveSession?.(),
      onPoint,
      onTaken,
    })
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#journal.schema
  }

  /**
   * Registers a saga's code. Every process that runs the saga must use the same name.
   *
   * @throws SagaValueError, InvalidOptionsError
   */
  define<Input, Result>(
    name: string,
    code: SagaFunction<Input, Result>,
    options: SagaOptions = {},
  ): SagaDefinition<Input, Result> {
    checkName('saga', name)
    if (typeof code !== 'function') throw new InvalidOptionsError('code', 'a function of the saga and its input', code)
    checkSagaOptions(options)
    if (this.#codes.has(name) && options.replace !== true) throw new SagaDefinedError(name)
    this.#codes.set(name, { run: code as SagaFunction<unknown, unknown>, options })
    return this.definition(name)
  }

  /**
   * Starts running sagas in this process: its own, and those of dead processes.
   *
   * @throws SagaTablesError when the tables are missing, or row-level security may hide their rows
   */
  async start(): Promise<void> {
    if (checkMode() !== undefined) return
    await this.open()
    await this.#runner.start()
    this.#retention?.start()
  }

  /** @internal Checks the tables, and creates them if the option `create` is set. */
  async open(): Promise<void> {
    await this.#journal.open(this.#options.create === true)
    await this.#journal.assertOwner()
  }

  /** Lists at most `limit` sagas (default 100), newest first. */
  async list({
    state,
    limit = 100,
  }: {
    readonly state?: SagaState
    readonly limit?: number
  } = {}): Promise<readonly SagaView[]> {
    const rows = await this.#journal.read((send) => this.#journal.operations.list(send, state, listLimit(limit)))
    return rows.map(sagaViewOf)
  }

  /**
   * Counts the unfinished sagas of all processes, for metrics. Scans the whole table, so call it at most every few
   * seconds.
   */
  counts(): Promise<readonly SagaCount[]> {
    return this.#journal.read((send) => this.#journal.operations.counts(send))
  }

  /**
   * Counts the sagas that are due but that no running process can continue, for metrics. Usually their `version` was
   * rolled back.
   */
  stranded(): Promise<readonly StrandedSagas[]> {
    return this.#journal.read((send) => this.#journal.codes.stranded(send))
  }

  /**
   * Deletes sagas that ended before `before`, and older events for sagas that never began. Reusing the id of a deleted
   * saga runs its work again.
   *
   * @returns the number of deleted sagas
   */
  async deleteEnded(before: Date): Promise<number> {
    await assertOutsideTransaction('deleteEnded')
    assertNotInCheckMode()
    const beforeMs = before instanceof Date ? before.getTime() : Number.NaN
    if (Number.isNaN(beforeMs)) throw new InvalidOptionsError('before', 'a valid Date', before)
    await this.#journal.assertOwner()
    let deleted = 0
    for await (const count of this.#journal.cleanUp.batches(beforeMs)) deleted += count
    return deleted
  }

  /**
   * Dry-runs the defined functions against all unfinished sagas, without side effects, and reports those that would
   * become stuck with this code. See `concordat saga check`.
   */
  check(): Promise<SagaCheck> {
    const codeOf = (name: string): SagaCode | undefined => this.#codes.get(name)
    return awake(this.clock, () => checkSagas({ journal: this.#journal, clock: this.clock, codeOf }))
  }

  /**
   * Waits up to ten seconds for the running steps. Other processes then take over the sagas immediately. Call it before
   * `concordat.close()`. Concordat installs no signal handler, so SIGTERM otherwise acts like a crash.
   */
  close(): Promise<void> {
    return awake(this.clock, async () => {
      await Promise.all([this.#runner.close(CLOSE_MS), this.#retention?.stop()])
    })
  }

  /** @internal See `SagaRunner`. */
  get runner(): SagaRunner {
    return this.#runner
  }

  /** @internal */
  definition<Input, Result>(name: string): SagaDefinition<Input, Result> {
    if (!this.#codes.has(name)) throw new InvalidOptionsError('name', 'that of a defined saga', name)
    return new SagaDefinition(name, {
      sagas: this,
      journal: this.#journal,
      runner: this.#runner,
      clock: this.clock,
      randomId: () => randomId(this.random),
      options: () => this.#codes.get(name)!.options,
    })
  }

  /** @internal Simulates another process of the same application: the same code, with its own runner. */
  another(seams: SagaSeams): Sagas {
    const own = { clock: this.clock, random: this.random, journal: this.#journal }
    const { keepMs: _, ...options } = checkOptions(this.#options)
    const other = new Sagas(this.#concordat, options, { ...own, ...seams })
    for (const [name, code] of this.#codes) other.#codes.set(name, code)
    return other
  }
}

/** Not `Math.random`, whose sequence repeats in processes that start from one snapshot or with one seed. */
function randomFraction(): number {
  return randomInt(2 ** 32) / 2 ** 32
}

/** 64 bits. */
function randomId(random: () => number): string {
  const word = (): string =>
    Math.floor(random() * 2 ** 32)
      .toString(16)
      .padStart(8, '0')
  return `${word()}${word()}`
}
