import type { Claim } from '../../protocol/index.ts'
import type { CommitRow, DecisionDialect, InsertResult, Query, TableNames, TablesProblem } from '../sql/index.ts'
import { formatNames, mysqlJoinedDelete } from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { errnoOf, isDenied, isInaccessible } from './errors.ts'
import { isLockHeld } from './opening.ts'
import { isReplica } from './setup-check.ts'

/** The server's address and files. Its start time would be too slow to read for every commit row. */
const SERVER = `HEX(CONCAT_WS(' ', @@hostname, @@port, @@server_id, @@datadir))`

/** Whether another server than this one was the last to use the tables. */
const HAS_MOVED = 'server_id <> @@server_id'

const ASCII = 'CHARACTER SET ascii COLLATE ascii_bin'
const DUPLICATE_KEY = 1062
/** A lock timeout, and a deadlock. Inquiries that wait for the same key deadlock when its holder rolls back. */
const LOCKED = [1205, 1213]
/** Its own statements follow each other at once, so a session that is idle for longer belongs to a stalled process. */
const IDLE_S_MAX = 5

/** Sets session variables until the session returns to its pool. */
async function setTemporarily(
  session: MysqlPooledSession<unknown>,
  values: Readonly<Record<string, number>>,
): Promise<void> {
  const names = Object.keys(values)
  const set = names.map((name) => `@concordat_${name} = @@SESSION.${name}, SESSION ${name} = ${values[name]}`)
  await session.run(`SET ${set.join(', ')}`)
  session.beforeRelease(`SET ${names.map((name) => `SESSION ${name} = @concordat_${name}`).join(', ')}`)
}

/** The decision tables in MySQL and MariaDB. */
export class MysqlDecisions implements DecisionDialect<MysqlPooledSession<unknown>> {
  readonly kind = 'mysql'
  readonly randomId = 'UUID()'
  readonly isRunning = isLockHeld
  /** A replica has another id than its source. MariaDB has no UUID. */
  #timeline = '@@server_id'

  readonly schema = ({ decision, claim, meta }: TableNames): readonly string[] => [
    `CREATE TABLE IF NOT EXISTS ${decision} (txid CHAR(36) ${ASCII} PRIMARY KEY, committed BOOLEAN NOT NULL, \`others\` TEXT ${ASCII}, asked BIGINT NOT NULL) ENGINE=InnoDB`,
    `CREATE TABLE IF NOT EXISTS ${claim} (issuer BIGINT, from_ms BIGINT, before_ms BIGINT NOT NULL, history TEXT ${ASCII} NOT NULL, \`others\` TEXT ${ASCII}, PRIMARY KEY (issuer, from_ms)) ENGINE=InnoDB`,
    `CREATE TABLE IF NOT EXISTS ${meta} (one INT PRIMARY KEY, version INT NOT NULL, id CHAR(36) ${ASCII} NOT NULL, watermark_ms BIGINT NOT NULL, cleaned_ms BIGINT NOT NULL, server_id BIGINT NOT NULL DEFAULT -1, moves BIGINT NOT NULL DEFAULT 0) ENGINE=InnoDB`,
  ]

  async locate(query: Query, table: string): Promise<string | undefined> {
    const [row] = await query('SELECT VERSION() AS version, DATABASE() AS name LIMIT 1')
    this.#timeline = /mariadb/i.test(String(row?.version)) ? '@@server_id' : '@@server_uuid'
    try {
      await query(`SELECT 1 FROM ${table} LIMIT 0`)
    } catch (error) {
      if (this.problemOf(error) === 'missing') return undefined
      throw error
    }
    return table.includes('.') ? table.split('.')[0] : `\`${String(row?.name).replaceAll('`', '``')}\``
  }

  async create(query: Query, statements: readonly string[]): Promise<void> {
    for (const statement of statements) await query(statement)
  }

  /** Not READ COMMITTED, at which InnoDB refuses writes if the binary log has the format STATEMENT. */
  async begin(query: Query, session: MysqlPooledSession<unknown>): Promise<void> {
    // A replica must decide nothing, and the server lets a privileged user write there.
    if (await isReplica(query)) throw new Error('it is read-only; connect to the primary')
    await setTemporarily(session, { innodb_lock_wait_timeout: 1, wait_timeout: IDLE_S_MAX })
    await query('SET TRANSACTION ISOLATION LEVEL REPEATABLE READ')
    await query('START TRANSACTION READ WRITE')
  }

  identity({ decision }: TableNames): string {
    // The name includes the database, so a dump that is loaded into another one has another history.
    const name = Buffer.from(decision).toString('hex')
    // A server keeps its id when it is rebuilt from its successor. The count tells a failback from the time before the failover.
    const timeline = `CONCAT(${this.#timeline}, '-', moves + (${HAS_MOVED}))`
    return `${SERVER} AS server, CONCAT(id, '-${name}') AS \`tables\`, ${timeline} AS timeline, ${HAS_MOVED} AS has_moved`
  }

  countMove({ meta }: TableNames): string {
    return `UPDATE ${meta} SET moves = moves + 1, server_id = @@server_id WHERE one = 1 AND ${HAS_MOVED}`
  }

  aliased(table: string): { readonly into: string; readonly existing: string } {
    return { into: table, existing: table }
  }

  onConflict(_key: string, assignments: string): string {
    return `ON DUPLICATE KEY UPDATE ${assignments}`
  }

  deleteCommitRows(table: string, txids: readonly string[]): string {
    const old = txids.map((txid) => `SELECT '${txid}' AS old_txid`)
    return mysqlJoinedDelete(table, old, 'txid = CONVERT(old_txid USING ascii) COLLATE ascii_bin WHERE committed')
  }

  deleteClaims(table: string, claims: readonly Claim[]): string {
    const old = claims.map(({ issuer, fromMs, beforeMs }) => `SELECT ${issuer} AS i, ${fromMs} AS f, ${beforeMs} AS b`)
    return mysqlJoinedDelete(table, old, 'issuer = i AND from_ms = f WHERE before_ms = b')
  }

  problemOf(error: unknown): TablesProblem | undefined {
    if (isDenied(error)) return 'denied'
    if (isInaccessible(error)) return 'missing'
    return LOCKED.includes(errnoOf(error) ?? 0) ? 'lockTimeout' : undefined
  }
}

/** Inserts the commit row in a branch. XA refuses every statement that would end the branch, so the row can't commit by itself. */
export async function insertCommitRow(
  session: MysqlPooledSession<unknown>,
  table: string,
  { txid, others, witnessed, server, idleMsMax }: CommitRow,
): Promise<InsertResult> {
  await setTemporarily(session, { wait_timeout: Math.ceil(idleMsMax / 1_000) })
  try {
    await session.run(
      `INSERT INTO ${table} (txid, committed, \`others\`, asked) VALUES ('${txid}', true, '${formatNames(others, witnessed)}', 0)`,
    )
  } catch (error) {
    if (errnoOf(error) === DUPLICATE_KEY) return 'duplicate'
    throw error
  }
  // Not a condition of the INSERT: a replica that repeats the statement would then write no row.
  const [row] = await session.run(`SELECT ${SERVER} AS server LIMIT 1`)
  return row?.server === server ? 'inserted' : 'otherServer'
}
