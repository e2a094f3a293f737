import { CREATES_TEMPORARY, isOrdinary, statementsOf } from '../../sql/index.ts'
import { isPlain } from './statement-text.ts'

/** The status flags of the client/server protocol. */
const Flag = { inTransaction: 1, autocommit: 2, moreResults: 8, noBackslashEscapes: 512 } as const

const MAY_LOCK_TABLES = /^(?:lock|flush|execute)\b/i
const USE = /^use\b/i
const CHANGES_TABLES = /^(?:alter|rename|create|drop(?! temporary| prepare))\b/i
/** Their affected rows are changed rows. An upsert also counts the rows that it has only found. */
const COUNTS_CHANGES = /^(?:delete|replace|insert(?!.*\bduplicate\b))\b/is

/** An OK packet: the result of a statement without rows. */
export interface OkPacket {
  readonly serverStatus: number
  readonly warningStatus: number
  readonly affectedRows?: number
  /** Only for an UPDATE. */
  readonly changedRows?: number
}

export function isOkPacket(result: unknown): result is OkPacket {
  const packet = result as (Partial<OkPacket> & { readonly fieldCount?: unknown }) | null | undefined
  return packet?.fieldCount === 0 && typeof packet.serverStatus === 'number'
}

/** The OK packets in the result of a string, which may have several statements. */
export function okPacketsIn(result: unknown): readonly OkPacket[] {
  if (!Array.isArray(result)) return isOkPacket(result) ? [result] : []
  return Array.isArray(result[0]) || isOkPacket(result[0]) ? result.filter(isOkPacket) : []
}

export function showsTransaction({ serverStatus }: OkPacket): boolean {
  return (serverStatus & Flag.inTransaction) !== 0
}

/**
 * What is known about a session. Only the server's status flags establish a fact. A statement that might change one makes it undefined,
 * and it stays so after an error or a result set, for which the driver reports no flags.
 */
export class SessionStatus {
  isInTransaction: boolean | undefined
  hasAutocommit: boolean | undefined
  /** Follows the SQL mode NO_BACKSLASH_ESCAPES. */
  readonly syntax = { kind: 'mysql' as const, hasBackslashEscapes: true }
  /** No flag shows LOCK TABLES. */
  mayHoldTableLocks = true
  mayHaveTemporaryTables = false
  /** The session's default database, once Concordat has used the session. */
  database: string | undefined
  /** The number of answers that reported a changed row. No answer reports those of triggers and functions. */
  reportedChanges = 0
  readonly #onTableChange: () => void
  #defaultAutocommit: boolean | undefined
  #isJustReset = false
  #countsChanges = false

  constructor(onTableChange: () => void) {
    this.#onTableChange = onTableChange
  }

  /** Whether earlier users are known to have left nothing open. */
  get isClean(): boolean {
    return this.isInTransaction === false && !this.mayHoldTableLocks
  }

  /** @param isHeld whether Concordat has the session, and needs `reportedChanges` */
  sent(sql: string, isHeld: boolean): void {
    if (this.hasAutocommit !== true) this.isInTransaction ||= undefined
    this.#countsChanges = isHeld
    if (!isHeld && isOrdinary(sql)) return
    for (const each of statementsOf(sql, this.syntax)) {
      const statement = each.code
      this.#countsChanges &&= COUNTS_CHANGES.test(statement)
      if (isPlain(statement)) continue
      this.forget()
      if (MAY_LOCK_TABLES.test(statement)) this.mayHoldTableLocks = true
      else if (USE.test(statement)) this.database = each.partsOf(statement).at(-1)
      else if (CREATES_TEMPORARY.test(statement)) this.mayHaveTemporaryTables = true
      else if (CHANGES_TABLES.test(statement)) this.#onTableChange()
    }
  }

  /** It only ends a branch. Splitting it would cost a part of the time that it saves. */
  sentOwnCompound(): void {
    this.#countsChanges = false
    this.forget()
  }

  answered(packet: OkPacket): void {
    if (this.#countsChanges ? packet.affectedRows : packet.changedRows) this.reportedChanges += 1
    const flags = packet.serverStatus
    this.syntax.hasBackslashEscapes = (flags & Flag.noBackslashEscapes) === 0
    if ((flags & Flag.moreResults) !== 0) return
    this.isInTransaction = showsTransaction(packet)
    this.hasAutocommit = (flags & Flag.autocommit) !== 0
    if (this.#isJustReset) this.#defaultAutocommit = this.hasAutocommit
  }

  /** A pool may reset a session at each release, so its default is asked for only once. */
  reset(): void {
    this.hasAutocommit = this.#defaultAutocommit
    this.isInTransaction = this.hasAutocommit === undefined ? undefined : false
    this.#isJustReset = true
  }

  forget(): void {
    this.#isJustReset = false
    this.isInTransaction = this.hasAutocommit = undefined
  }
}
