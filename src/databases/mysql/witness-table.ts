import { type ClusterId, GID_PREFIX, type Gid, parseGid, txidTimeMs } from '../../base/index.ts'
import type { BranchIdentity, WitnessEntry, WitnessRange } from '../sql/index.ts'
import {
  gidPrefixesOf,
  matchWitnessRows,
  mysqlJoinedDelete,
  ResourceMisconfiguredError,
  witnessRowsIn,
} from '../sql/index.ts'
import { Errno, errnoOf, isDenied, isInaccessible } from './errors.ts'
import { NO_LIMIT } from './own-statements.ts'
import type { Run } from './shapes.ts'

export const DEFAULT_WITNESS_TABLE = 'concordat_witness'
/** Rows deleted by one statement. Larger batches hold locks for long and swell the binary log. */
const FORGET_ROWS_MAX = 500
/** How long CREATE TABLE may wait for a backup, seconds. */
const CREATE_S_MAX = 2
/** `made_ms` is the time of the txid plus an index into this list, because existing tables have no column for it. Earlier releases add 0. */
const COMMITS: readonly WitnessEntry['commit'][] = ['either', 'prepared', 'alone']

/**
 * Rows written inside branches, keyed by gid. A visible row proves that its branch committed; XA itself keeps no record
 * of outcomes. Gids and cluster names contain no special characters, so they need no escaping.
 */
export class WitnessTable {
  /** With or without its database, as it was given. */
  readonly name: string
  readonly quoted: string

  /** @param name `table` or `database.table` */
  constructor(name: string) {
    this.name = name
    const dot = name.lastIndexOf('.')
    const parts = dot < 0 ? [name] : [name.slice(0, dot), name.slice(dot + 1)]
    this.quoted = parts.map((part) => `\`${part.replaceAll('`', '``')}\``).join('.')
  }

  /** The table of the option `witness`. @throws ResourceMisconfiguredError unless the name is a plain identifier */
  static named(resource: string, option: true | string): WitnessTable {
    const name = option === true ? DEFAULT_WITNESS_TABLE : option
    if (/^\w{1,64}(\.\w{1,64})?$/.test(name)) return new WitnessTable(name)
    throw new ResourceMisconfiguredError(
      resource,
      `the witness table's name ${JSON.stringify(name)} is not a plain identifier such as app.witness.`,
    )
  }

  /**
   * Creates the table if it is missing. Checks first, because CREATE TABLE waits for a running backup even if the table
   * exists. DDL commits implicitly, so never call this inside a branch.
   */
  async ensure(run: Run): Promise<void> {
    if (await this.exists(run)) return
    await run(`SET @concordat_wait = @@SESSION.lock_wait_timeout, SESSION lock_wait_timeout = ${CREATE_S_MAX}`)
    try {
      await run(
        `CREATE TABLE IF NOT EXISTS ${this.quoted} (gid VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY, made_ms BIGINT NOT NULL, KEY made (made_ms)) ENGINE=InnoDB`,
      )
    } finally {
      await run('SET SESSION lock_wait_timeout = @concordat_wait')
    }
  }

  /** @throws what the server refuses */
  async exists(run: Run): Promise<boolean> {
    try {
      await run(`SELECT gid, made_ms FROM ${this.quoted} LIMIT 0`)
      return true
    } catch (refusal) {
      if (errnoOf(refusal) === Errno.noSuchTable) return false
      throw refusal
    }
  }

  /** Checks that coordinators can use the table: EXPLAIN needs the same privileges as the statement. @throws what the server refuses */
  async tryAll(run: Run): Promise<void> {
    await run(`EXPLAIN INSERT INTO ${this.quoted} (gid, made_ms) VALUES ('', 0)`)
    await run(`EXPLAIN UPDATE ${this.quoted} SET made_ms = 0 WHERE gid = ''`)
    await run(`EXPLAIN DELETE FROM ${this.quoted} WHERE gid = ''`)
  }

  /** The statement that writes a branch's row, inside the branch. */
  insertion(gid: Gid, { txid }: BranchIdentity, commit: WitnessEntry['commit']): string {
    return `INSERT INTO ${this.quoted} (gid, made_ms) VALUES ('${gid}', ${txidTimeMs(txid) + COMMITS.indexOf(commit)})`
  }

  /** Whether the branch has a row. Undefined if it has none, but the row may have been deleted as old. */
  async provesCommit(run: Run, gid: Gid, { cluster, txid }: BranchIdentity): Promise<boolean | undefined> {
    // One statement, so that the row can't be deleted between reading it and reading the horizon.
    const rows = await run(
      `SELECT gid, made_ms FROM ${this.quoted} WHERE gid IN ('${gid}', '${horizonOf(cluster)}') LIMIT 2`,
    )
    if (rows.some((row) => row.gid === gid)) return true
    return txidTimeMs(txid) < Number(rows[0]?.made_ms ?? 0) ? undefined : false
  }

  /**
   * Those of `gids` whose rows are missing and were not deleted as old. All of them if the table is gone, since a
   * failover can lose the table too. None if this user may not read it.
   */
  async missing(run: Run, gids: readonly Gid[]): Promise<readonly Gid[]> {
    try {
      const { missing } = matchWitnessRows(gids, await this.present(run, gids))
      if (missing.length === 0) return missing
      // Another fleet with the same name may have deleted old rows, by its own watermark.
      const horizonMs = await this.horizonMs(run, parseGid(missing[0]!)!.cluster)
      return missing.filter((gid) => txidTimeMs(parseGid(gid)!.txid) >= horizonMs)
    } catch (refusal) {
      if (isDenied(refusal)) return []
      if (isInaccessible(refusal)) return gids
      throw refusal
    }
  }

  /** The rows of `gids`. */
  async present(run: Run, gids: readonly Gid[]): Promise<readonly Gid[]> {
    const ranges = gidPrefixesOf(gids).map((prefix) => `gid BETWEEN '${prefix}0' AND '${prefix}z'`)
    const rows = await run(`SELECT gid FROM ${this.quoted} WHERE ${ranges.join(' OR ')} ${NO_LIMIT}`)
    return matchWitnessRows(
      gids,
      rows.map(({ gid }) => String(gid) as Gid),
    ).present
  }

  async page(run: Run, range: WitnessRange): Promise<readonly WitnessEntry[]> {
    if (!(await this.exists(run))) return []
    const rows = await run(`SELECT gid, made_ms FROM ${this.quoted} ${witnessRowsIn(range)}`)
    return rows.flatMap(({ gid, made_ms }) => {
      const identity = parseGid(String(gid))
      if (identity === undefined) return []
      const { txid, branch } = identity
      return { txid, commit: branch > 0 ? 'prepared' : (COMMITS[Number(made_ms) - txidTimeMs(txid)] ?? 'either') }
    })
  }

  /** Rows of txids that were made before this time may have been deleted. */
  async horizonMs(run: Run, cluster: ClusterId): Promise<number> {
    const [horizon] = await run(`SELECT made_ms FROM ${this.quoted} WHERE gid = '${horizonOf(cluster)}' LIMIT 1`)
    return Number(horizon?.made_ms ?? 0)
  }

  /** The run of the server in which `RestartFence` last opened. */
  async clearedRun(run: Run): Promise<number> {
    return -Number((await run(`SELECT made_ms FROM ${this.quoted} WHERE gid = 'cleared' LIMIT 1`))[0]?.made_ms)
  }

  /** @param id is stored as a negative number, which is no time */
  async recordClearedRun(run: Run, id: number): Promise<void> {
    await run(
      `INSERT INTO ${this.quoted} (gid, made_ms) VALUES ('cleared', ${-id}) ON DUPLICATE KEY UPDATE made_ms = ${-id}`,
    )
  }

  /**
   * Whether the branch that has written its row was committed. Waits for the branch's end: until then the row is
   * locked.
   */
  async awaitEnd(run: Run, gid: Gid): Promise<boolean> {
    return (await run(`SELECT gid FROM ${this.quoted} WHERE gid = '${gid}' LOCK IN SHARE MODE`)).length > 0
  }

  /** Deletes the rows of `cluster` made before `beforeMs`, a batch at a time, and records that in the horizon row. */
  async forget(run: Run, cluster: ClusterId, beforeMs: number): Promise<void> {
    const prefix = `${GID_PREFIX}${cluster}_`
    for (;;) {
      const rows = await run(
        `SELECT gid, made_ms, CHARSET(gid) AS gid_charset, COLLATION(gid) AS gid_collation FROM ${this.quoted} WHERE made_ms < ${beforeMs} AND LEFT(gid, ${prefix.length}) = '${prefix}' ORDER BY made_ms LIMIT ${FORGET_ROWS_MAX}`,
      )
      const newest = rows.at(-1)
      if (newest === undefined) return
      // Raise the horizon first, so that a reader that misses a row learns that it may have been deleted. Raise it only
      // to the newest deleted row: `beforeMs` comes from a clock, and if that were ahead, later branches would have no
      // proof.
      await this.#raiseHorizon(run, cluster, Number(newest.made_ms) + 1)
      await this.#delete(run, rows)
      if (rows.length < FORGET_ROWS_MAX) return
    }
  }

  /** A scan would wait for the row of any prepared branch, which the resolver can't end meanwhile. */
  async #delete(run: Run, rows: Awaited<ReturnType<Run>>): Promise<void> {
    const old = rows.map(({ gid }) => `SELECT '${String(gid)}' AS old_gid`)
    // The key is used only for a value in its own collation.
    const key = `CONVERT(old_gid USING ${String(rows[0]?.gid_charset)}) COLLATE '${String(rows[0]?.gid_collation)}'`
    await run(mysqlJoinedDelete(this.quoted, old, `gid = ${key}`))
  }

  async #raiseHorizon(run: Run, cluster: ClusterId, beforeMs: number): Promise<void> {
    const name = horizonOf(cluster)
    // Several sweeps may work on one table at the same time.
    await run(`INSERT IGNORE INTO ${this.quoted} (gid, made_ms) VALUES ('${name}', ${beforeMs})`)
    await run(`UPDATE ${this.quoted} SET made_ms = ${beforeMs} WHERE gid = '${name}' AND made_ms < ${beforeMs}`)
  }
}

/** The key of the row that records up to which time a cluster's rows were deleted. No gid has this prefix. */
function horizonOf(cluster: ClusterId): string {
  return `forgotten_${cluster}`
}
