import { type ClusterId, type Gid, parseGid } from '../../base/index.ts'
import {
  type Blocker,
  type BranchInDoubt,
  type InDoubtReport,
  type InspectionScope,
  NOTHING_BLOCKED,
  statementHead,
} from '../sql/index.ts'
import { blockedBy, type PreparedLock, sessionsBehind, type Waiter } from './blocked-sessions.ts'
import type { Row, Run } from './driver.ts'
import { PREPARED_AGE } from './in-doubt.ts'
import { isHelper } from './ordering/helper-sql.ts'
import { mayActAs } from './privileges.ts'
import { elementsOf } from './result-values.ts'
import { DEFAULT_WITNESS_TABLE } from './witness.ts'

const SLOTS = `SELECT current_setting('max_prepared_transactions')::int AS max,
  pg_has_role(current_user, 'pg_read_all_stats', 'USAGE') AS sees_all`

const PREPARED = `SELECT gid, owner, current_user AS username, coalesce(${mayActAs('current_user', 'owner')}, current_setting('is_superuser') = 'on') AS may_end,
  database = current_database() AS here, database::text AS database, transaction::text AS xid,
  ${PREPARED_AGE}, age(transaction)::float8 AS xids,
  (SELECT coalesce(max(greatest(age(backend_xid), age(backend_xmin))), 0) FROM pg_stat_activity
    WHERE pid <> pg_backend_pid() AND (datname = current_database() OR datname IS NULL))::float8 AS sessions_xids,
  (SELECT coalesce(max(greatest(age(xmin), age(catalog_xmin))), 0) FROM pg_replication_slots)::float8 AS slots_xids
  FROM pg_prepared_xacts`

const TAG = `concat_ws('/', l.locktype, coalesce(l.database::text, '-'), coalesce(l.relation::text, '-'),
  coalesce(l.page::text, '-'), coalesce(l.tuple::text, '-'), coalesce(l.virtualxid, '-'),
  coalesce(l.transactionid::text, '-'), coalesce(l.classid::text, '-'), coalesce(l.objid::text, '-'),
  coalesce(l.objsubid::text, '-'))`

/** An oid names a table only within its database. */
const THIS_DATABASE = '(SELECT oid FROM pg_database WHERE datname = current_database())'

/** Null without a table; `format` would return a string instead. */
const TABLE_NAME = `c.relnamespace::regnamespace || '.' || quote_ident(c.relname)`

/**
 * Locks without a pid belong to prepared transactions. The lock that each transaction holds on its own xid identifies
 * the owner: `virtualtransaction` is `-1/<xid>` only after a server restart; before that, it is that of the preparing
 * session. Locks are matched to branches in `heldBy`, because the planner assumes that these views are small and would
 * compare every lock with every branch.
 */
const HELD = `SELECT l.virtualtransaction AS owner, l.transactionid::text AS xid, ${TAG} AS tag, l.mode,
    CASE WHEN c.relkind IN ('r', 'p', 'm', 'f') AND c.relnamespace <> 'pg_catalog'::regnamespace AND c.relname <> '${DEFAULT_WITNESS_TABLE}'
      THEN ${TABLE_NAME} END AS table_name
  FROM pg_locks l
  LEFT JOIN pg_class c ON l.locktype = 'relation' AND c.oid = l.relation AND l.database = ${THIS_DATABASE}
  WHERE l.pid IS NULL AND l.granted`

/**
 * A session that waits for a row's writer has already locked the row's tuple, which reveals the table. `waitstart` came
 * with version 14.
 */
const WAITING = `SELECT l.pid, ${TAG} AS tag, l.mode, l.locktype, pg_blocking_pids(l.pid) AS blockers,
    (extract(epoch FROM clock_timestamp() - coalesce((to_jsonb(l) ->> 'waitstart')::timestamptz, a.query_start)) * 1000)::float8 AS waited,
    ${TABLE_NAME} AS relation,
    a.usename, a.application_name, a.client_addr::text AS address, a.query
  FROM pg_locks l
  JOIN pg_stat_activity a ON a.pid = l.pid
  LEFT JOIN pg_locks t ON t.pid = l.pid AND t.locktype = 'tuple' AND t.granted AND l.locktype = 'transactionid'
  LEFT JOIN pg_class c ON c.oid = coalesce(l.relation, t.relation) AND a.datname = current_database()
  WHERE NOT l.granted`
const WAITING_HERE = `${WAITING} AND a.datname = current_database()`

/** The prepared branches of `cluster` in this database, and what they block. */
export async function inspectPostgres(
  run: Run,
  cluster: ClusterId | undefined,
  scope: InspectionScope = {},
): Promise<InDoubtReport> {
  const { isWholeServer = false, selects = (branch) => branch.cluster === cluster } = scope
  const server = (await run(SLOTS)).rows[0] ?? {}
  const prepared = (await run(PREPARED)).rows
  const isIdle = prepared.length === 0
  const others = prepared.filter(({ gid }) => !isHelper(gid))
  const here = others.filter((row) => row.here === true)
  const seen = isWholeServer ? others : here
  const held = isIdle ? [] : heldBy(seen, (await run(HELD)).rows)
  const waiters = isIdle ? [] : (await run(isWholeServer ? WAITING : WAITING_HERE)).rows.map(toWaiter)
  const blocking = blockedBy(held, waiters)
  const oldest = here.reduce((most, { xids }) => Math.max(most, Number(xids)), 0)
  const all = seen.flatMap((row): BranchInDoubt[] => {
    const identity = parseGid(String(row.gid))
    if (identity === undefined) return []
    return [
      {
        gid: row.gid as Gid,
        ...identity,
        ageMs: Number(row.age),
        owner: String(row.owner),
        vacuum: row.here === true ? { xids: Number(row.xids), isOldest: isOldest(row, oldest) } : undefined,
        ...(row.here !== true && { database: String(row.database) }),
        ...(blocking.get(String(row.xid)) ?? NOTHING_BLOCKED),
      },
    ]
  })
  const branches = all.filter(selects)
  const gids = new Set<unknown>(branches.map(({ gid }) => gid))
  const foreign = others.filter(({ gid }) => !gids.has(gid))
  const foreignHere = foreign.filter((row) => row.here === true).length
  return {
    branches,
    otherClusters: all.filter(({ gid }) => !gids.has(gid)),
    unattributed: NOTHING_BLOCKED,
    foreign: { here: foreignHere, elsewhere: foreign.length - foreignHere },
    slots: { max: Number(server.max), used: prepared.length },
    refusal: refusalOf(seen.filter(({ gid }) => gids.has(gid))),
    notes: server.sees_all === true ? [] : [NOT_ALL_SEEN],
  }
}

/** A younger branch is probably ended by its own application. */
const ABANDONED_MS = 5_000

/** As after credentials have rotated to another user. */
function refusalOf(prepared: readonly Row[]): string | undefined {
  const refused = prepared.find(({ may_end, age }) => may_end === false && Number(age) >= ABANDONED_MS)
  if (refused === undefined) return undefined
  const { owner, username } = refused
  return owner === null
    ? 'the user that prepared a branch has been dropped, so only a superuser may end it'
    : `user ${username} may not end the branches that ${owner} prepared. If recovery runs as ${username}: GRANT ${owner} TO ${username}`
}

/** The prepared transactions of this database, with all sessions that they block. */
export async function postgresBlockers(run: Run): Promise<readonly Blocker[]> {
  const prepared = (await run(PREPARED)).rows.filter((row) => row.here === true)
  if (prepared.length === 0) return []
  const waiters = (await run(WAITING_HERE)).rows.map(toWaiter)
  const wanted = new Set(waiters.map(({ tag }) => tag))
  const held = heldBy(prepared, (await run(HELD)).rows).filter(({ tag }) => wanted.has(tag))
  // Only the first waiter for a row waits for its holder. The others wait for the first one's lock on the tuple.
  const queued = waiters.filter(({ blockers, tag }) => blockers.includes(0) || tag.startsWith('tuple/'))
  return prepared.map(({ gid, age, xid }) => {
    const own = held.filter((lock) => lock.xid === xid)
    const behind = (some: readonly Waiter[]) => sessionsBehind(own, some).map(({ id }) => String(id))
    return { gid: String(gid), ageMs: Number(age), sessions: behind(waiters), direct: behind(queued) }
  })
}

const NOT_ALL_SEEN =
  "statements of other users' sessions are hidden from this database user; GRANT pg_read_all_stats shows them"

/**
 * Whether this branch is the oldest obstacle to vacuum. @param oldestXids the age of the oldest prepared transaction
 */
function isOldest({ xids, sessions_xids, slots_xids }: Row, oldestXids: number): boolean {
  return Number(xids) >= Math.max(Number(sessions_xids), Number(slots_xids), oldestXids)
}

/** The locks of these prepared transactions. */
function heldBy(prepared: readonly Row[], locks: readonly Row[]): readonly PreparedLock[] {
  const xids = new Set(prepared.map(({ xid }) => String(xid)))
  const owners = new Map(
    locks.flatMap(({ owner, xid }) => (xids.has(String(xid)) ? [[String(owner), String(xid)] as const] : [])),
  )
  return locks.flatMap(({ owner, tag, mode, table_name }): PreparedLock[] => {
    const xid = owners.get(String(owner))
    return xid === undefined ? [] : [{ xid, tag: String(tag), mode: String(mode), table: text(table_name) }]
  })
}

function toWaiter(row: Row): Waiter {
  const query = text(row.query)
  return {
    id: Number(row.pid),
    tag: String(row.tag),
    mode: String(row.mode),
    blockers: elementsOf(row.blockers).map(Number),
    user: text(row.usename),
    client: text(row.application_name) ?? text(row.address),
    waitMs: row.waited === null ? undefined : Math.max(0, Number(row.waited)),
    waitsFor: waitsFor(String(row.locktype), text(row.relation)),
    statement: query === '<insufficient privilege>' ? undefined : statementHead(query),
  }
}

function waitsFor(locktype: string, relation: string | undefined): string {
  if (locktype === 'relation') return `table ${relation ?? '?'}`
  if (locktype === 'tuple' || locktype === 'transactionid')
    return relation === undefined ? 'the end of the branch (a row, or a key that it wrote)' : `a row of ${relation}`
  return `a lock (${locktype})${relation === undefined ? '' : ` of ${relation}`}`
}

function text(value: unknown): string | undefined {
  return value === null || value === undefined || value === '' ? undefined : String(value)
}
