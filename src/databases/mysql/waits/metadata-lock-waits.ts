import type { LockWait } from '../../sql/index.ts'
import { isDenied } from '../errors.ts'
import { NO_LIMIT } from '../own-statements.ts'
import type { Row, Run } from '../shapes.ts'

// MySQL lists the holders and waiters of metadata locks, but not which blocks which, so this file applies the server's rules (sql/mdl.cc).
// `sys.schema_table_lock_waits` ignores them and blames every holder, which would abort transactions that are in no deadlock.

/** Only scopes, such as the server or a schema, are locked in this mode. Their other modes are S and X. */
const IX = 'INTENTION_EXCLUSIVE'
const S = 'SHARED'
const SH = 'SHARED_HIGH_PRIO'
const SR = 'SHARED_READ'
const SW = 'SHARED_WRITE'
const SWLP = 'SHARED_WRITE_LOW_PRIO'
const SU = 'SHARED_UPGRADABLE'
const SRO = 'SHARED_READ_ONLY'
const SNW = 'SHARED_NO_WRITE'
const SNRW = 'SHARED_NO_READ_WRITE'
const X = 'EXCLUSIVE'

/** By requested mode: the granted modes that conflict with it, and the pending ones that have priority, whenever they were requested. */
const BLOCKED_BY: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  [IX]: { GRANTED: [S, X], PENDING: [S, X] },
  [S]: { GRANTED: [IX, X], PENDING: [X] },
  [SH]: { GRANTED: [X] },
  [SR]: { GRANTED: [SNRW, X], PENDING: [SNRW, X] },
  [SW]: { GRANTED: [SRO, SNW, SNRW, X], PENDING: [SNW, SNRW, X] },
  [SWLP]: { GRANTED: [SRO, SNW, SNRW, X], PENDING: [SRO, SNW, SNRW, X] },
  [SU]: { GRANTED: [SU, SNW, SNRW, X], PENDING: [X] },
  [SRO]: { GRANTED: [SW, SWLP, SNRW, X], PENDING: [SW, SNRW, X] },
  [SNW]: { GRANTED: [SW, SWLP, SU, SNW, SNRW, X], PENDING: [X] },
  [SNRW]: { GRANTED: [SR, SW, SWLP, SU, SRO, SNW, SNRW, X], PENDING: [X] },
  [X]: { GRANTED: [IX, S, SH, SR, SW, SWLP, SU, SRO, SNW, SNRW, X] },
}

/** Needs only PROCESS. Such waits are rare, and a session is closed after each statement that lacks a privilege. */
const ANY_WAITER = `SELECT 1 FROM information_schema.processlist WHERE state LIKE 'Waiting for % lock' OR state = 'User lock' LIMIT 1`

/**
 * - XA PREPARE copies a branch's locks, in mdl.cc. The copies still name its session, which may run another transaction by now.
 * - With a low `max_write_lock_count`, the server sometimes reverses the priorities, and does not show when.
 */
const LOCKS = `SELECT t.PROCESSLIST_ID AS session, l.LOCK_TYPE AS mode, l.LOCK_STATUS AS status,
    CONCAT_WS('/', l.OBJECT_TYPE, HEX(l.OBJECT_SCHEMA), HEX(l.OBJECT_NAME)) AS object,
    CONCAT_WS('/', l.OWNER_EVENT_ID, l.OBJECT_INSTANCE_BEGIN) AS wait,
    IF(l.LOCK_STATUS = 'GRANTED', l.SOURCE NOT LIKE 'mdl.cc:%', @@max_write_lock_count >= 4294967295) AS may_block
  FROM performance_schema.metadata_locks l JOIN performance_schema.threads t ON t.THREAD_ID = l.OWNER_THREAD_ID
  WHERE l.OBJECT_TYPE IN ('TABLE', 'FUNCTION', 'PROCEDURE', 'USER LEVEL LOCK', 'GLOBAL', 'COMMIT', 'BACKUP LOCK', 'SCHEMA', 'TABLESPACE')
    AND t.PROCESSLIST_ID IS NOT NULL ${NO_LIMIT}`

/** MySQL's waits for metadata locks, each with the blockers that are certain. Empty if the user may not see them. */
export async function metadataLockWaits(run: Run): Promise<readonly LockWait[]> {
  if ((await run(ANY_WAITER)).length === 0) return []
  const locks = await run(LOCKS).catch((error: unknown) => (isDenied(error) ? [] : Promise.reject(error)))
  const requests = locks.filter(({ status }) => status === 'PENDING')
  return requests.map((request) => {
    const blockers = new Set(locks.filter((lock) => blocks(lock, request)).map(({ session }) => String(session)))
    return {
      session: String(request.session),
      wait: String(request.wait),
      blockers: [...blockers],
      isForMetadata: true,
    }
  })
}

function blocks({ object, session, may_block, status, mode }: Row, request: Row): boolean {
  if (object !== request.object || session === request.session || Number(may_block) !== 1) return false
  return BLOCKED_BY[String(request.mode)]?.[String(status)]?.includes(String(mode)) === true
}
