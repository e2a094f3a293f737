import type { Gid } from '../../base/index.ts'
import {
  type CompleteKeyRow,
  KEY_VERSION,
  type KeyRow,
  nowOf,
  quoted,
  type Reservation,
  reservationOf,
} from '../sql/index.ts'
import { DURABLE, IS_OURS } from './decisions.ts'
import { literal, type OwnStatement, type PostgresResult } from './driver.ts'
import { sqlStateOf } from './errors.ts'

// Both statements are upserts. At SERIALIZABLE a SELECT or an UPDATE would take a predicate lock on a page of the index, and transactions
// with different keys would abort each other.

const COLUMNS = 'id, version, fingerprint, txid, asked, expires_ms'

/** Serialization failure, deadlock, and the application's own `lock_timeout`. */
const CONFLICTS: ReadonlySet<string | undefined> = new Set(['40001', '40P01', '55P03'])

/** The constraint is only an index for the clean-up. CREATE INDEX would wait for every running call, even with IF NOT EXISTS. */
export function keySchema(table: string): readonly string[] {
  return [
    `CREATE TABLE IF NOT EXISTS ${quoted('postgres', table)} (id text COLLATE "C" PRIMARY KEY, version integer NOT NULL, fingerprint text, txid uuid NOT NULL, asked bigint NOT NULL, expires_ms bigint NOT NULL, participants text, result text, UNIQUE (expires_ms, txid))`,
  ]
}

/**
 * See `KeyStore.reserve`. The primary key makes the reservation exclusive. The advisory lock, which a prepared transaction keeps too, only
 * lets a duplicate return at once, instead of waiting in a session of the pool.
 */
export function reserveKey(
  send: (statements: readonly OwnStatement[]) => Promise<PostgresResult>,
  table: string,
  row: KeyRow,
): Promise<Reservation> {
  const text = `INSERT INTO ${table} AS existing (${COLUMNS}) SELECT ${selectionFrom(1)}
    WHERE pg_try_advisory_xact_lock(hashtextextended(${literal(table)} || $1::text, 0))
    ON CONFLICT (id) DO UPDATE SET asked = existing.asked + 1
    RETURNING version, fingerprint, txid, participants, result, CASE WHEN asked > 0 THEN ${DURABLE} END AS durable`
  return send([{ text, values: valuesOf(row) }]).then(
    ({ rows: [found] }) => (found === undefined ? 'busy' : reservationOf(found, row.txid)),
    (error: unknown) => (CONFLICTS.has(sqlStateOf(error)) ? 'busy' : Promise.reject(error)),
  )
}

/** @param marker see `IS_OURS`. If the application has ended the branch's transaction, this writes nothing */
export function resultStatement(marker: Gid | '', table: string, row: CompleteKeyRow): OwnStatement {
  const text = `INSERT INTO ${table} AS existing (${COLUMNS}, participants, result) SELECT ${selectionFrom(2)}, $6::text, $7::text WHERE ${IS_OURS}
    ON CONFLICT (id) DO UPDATE SET expires_ms = GREATEST(existing.expires_ms, excluded.expires_ms),
    participants = COALESCE(existing.participants, excluded.participants), result = COALESCE(existing.result, excluded.result)`
  return { text, values: [marker, ...valuesOf(row), row.others, row.result] }
}

/** The values of `COLUMNS`, from the four parameters that begin with number `first`. */
function selectionFrom(first: number): string {
  return `$${first}::text, ${KEY_VERSION}, $${first + 1}::text, $${first + 2}::uuid, 0, ${nowOf('postgres')} + $${first + 3}::bigint`
}

function valuesOf({ id, fingerprint, txid, keepMs }: KeyRow): readonly string[] {
  return [id, fingerprint, txid, String(keepMs)]
}
