import type { IsolationLevel, UnpreparedLocks } from '../sql/index.ts'
import { classify, MYSQL_SYNTAX, NO_GUARD, ROW_LOCK, SHARE_LOCK } from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { isDenied } from './errors.ts'
import { SHOW_SETTINGS } from './own-statements.ts'
import { isMariadb } from './setup-check.ts'
import type { Run } from './shapes.ts'
import { hasUndoLog } from './undo-log.ts'

// XA PREPARE releases locks, as measured with MariaDB 10.11 and MySQL 9.7:
//
//            the branch changed a row (its witness row counts)    it changed none
//   MariaDB  share locks and gap locks, except at SERIALIZABLE    none, until its session ends
//   MySQL    none                                                 all
//
// A lock that guards rows of another database would be free before those rows are visible. So a branch that only locked
// stays unprepared, and any other that would lose a lock is refused.

const SHARE_LOCKS_RELEASED =
  "MariaDB releases share locks at XA PREPARE, before the other databases commit. Lock with FOR UPDATE, or give this database the level 'serializable' in the option isolation."
const ALL_LOCKS_RELEASED =
  'MySQL releases the locks of a branch that changed no row at XA PREPARE, before the other databases commit. Update the locked row, enable witness rows, or grant the user PROCESS and restart the application.'

const WRITES: ReadonlySet<string> = new Set(['insert', 'update', 'delete', 'replace'])

/**
 * The session's counts of written rows, including those of functions. FLUSH STATUS would reset `Com_xa_start` with
 * them.
 */
const COUNTERS = ['Handler_write', 'Handler_update', 'Handler_delete', 'Com_xa_start']
const SHOW_COUNTERS = `SHOW SESSION STATUS WHERE Variable_name IN ('${COUNTERS.join("', '")}')`

/** The server properties that determine which locks a prepared branch keeps. */
export class ServerLocks {
  readonly isMariadb: boolean
  readonly #isSerializableByDefault: boolean
  #hidesUndoLog = false

  private constructor(onMariadb: boolean, isSerializableByDefault: boolean) {
    this.isMariadb = onMariadb
    this.#isSerializableByDefault = isSerializableByDefault
  }

  static async survey(run: Run): Promise<ServerLocks> {
    const isSerializable = (await run(SHOW_SETTINGS)).some(({ Value }) => Value === 'SERIALIZABLE')
    return new ServerLocks(await isMariadb(run), isSerializable)
  }

  /** @param isolation the level that the transaction asked for */
  isSerializable(isolation: IsolationLevel | undefined): boolean {
    return isolation === undefined ? this.#isSerializableByDefault : isolation === 'serializable'
  }

  /** Never rejects. A missing privilege is remembered, because each refusal costs a session. */
  async hasUndoLog(run: Run): Promise<boolean | undefined> {
    if (this.isMariadb || this.#hidesUndoLog) return undefined
    return hasUndoLog(run).catch((error: unknown) => {
      this.#hidesUndoLog ||= isDenied(error)
      return undefined
    })
  }
}

interface Parts {
  readonly server: ServerLocks
  readonly held: Pick<MysqlPooledSession<unknown>, 'run' | 'lost' | 'reportedChanges'>
  readonly isSerializable: boolean
  readonly hasWitness: boolean
  /** Whether `wroteNothing` is asked even if no lock is at risk. */
  readonly detaches?: boolean | undefined
}

/** Follows the statements of a branch, to find out whether it can keep its locks by staying unprepared. */
export class BranchLocks implements UnpreparedLocks {
  readonly #server: ServerLocks
  readonly #held: Parts['held']
  readonly #isAtRisk: boolean
  readonly #countsWrites: boolean
  /** The session's reported changes that precede the branch, or that it may have undone. */
  #earlierChanges: number
  /** The counters before the first statement, unless that is a write. */
  #before: Promise<string | undefined> | undefined
  #hasLock = false
  #hasShareLock = false
  /** Whether a statement was evidently a write. This only saves round trips: the server decides. */
  #hasWrite = false
  #hasChange = false

  constructor({ server, held, isSerializable, hasWitness, detaches = false }: Parts) {
    this.#server = server
    this.#held = held
    this.#earlierChanges = held.reportedChanges
    this.#isAtRisk = server.isMariadb ? !isSerializable : !hasWitness
    this.#countsWrites = this.#isAtRisk || detaches
  }

  get areLostAtPrepare(): boolean {
    if (!this.#hasLock || !this.#isAtRisk) return false
    if (this.#server.isMariadb) return !this.#hasWrite
    // In MySQL, a write that changes no row keeps no lock.
    return !this.#hasChange && this.#held.reportedChanges === this.#earlierChanges
  }

  get lost(): Error | undefined {
    return this.#held.lost
  }

  /**
   * Call it before the driver gets the statement. The driver keeps the order, so the counters are read before the first
   * one runs.
   */
  observe(text: string | undefined): void {
    if (!this.#countsWrites) return
    if (text !== undefined && !text.startsWith(`SELECT ${NO_GUARD}`)) {
      const { statements, executed } = classify(text, MYSQL_SYNTAX)
      this.#hasWrite ||= WRITES.has(statements[0]?.verb ?? '')
      this.#hasLock ||= executed.some(({ code }) => ROW_LOCK.test(code))
      this.#hasShareLock ||= this.#isAtRisk && executed.some(({ code }) => SHARE_LOCK.test(code))
      if (statements[0]?.verb === 'rollback') this.#earlierChanges = this.#held.reportedChanges
    }
    if (!this.#hasWrite) this.#before ??= this.#counters()
  }

  /** Call it for a change that the server's answer does not report. */
  noteChange(): void {
    this.#hasChange = true
  }

  async wroteNothing(): Promise<boolean> {
    const before = await this.#before
    if (before !== undefined && before === (await this.#counters())) return true
    // The counters are cheaper and need no privilege, but they also count attempts, such as that of an INSERT IGNORE.
    const hasChange = await this.#server.hasUndoLog(this.#held.run)
    if (hasChange === true) this.noteChange()
    return hasChange === false
  }

  /** Why the branch must not be prepared: that would release a lock that it has asked for. */
  get whyNotPrepare(): string | undefined {
    if (this.#server.isMariadb) return this.#hasShareLock ? SHARE_LOCKS_RELEASED : undefined
    return this.areLostAtPrepare ? ALL_LOCKS_RELEASED : undefined
  }

  async #counters(): Promise<string | undefined> {
    const rows = await this.#held.run(SHOW_COUNTERS).catch(() => [])
    return rows.length === COUNTERS.length ? JSON.stringify(rows) : undefined
  }
}
