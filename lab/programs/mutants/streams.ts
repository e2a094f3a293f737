// Faults of streams, of statements that do not end, and of lost sessions.
import { edit } from '../../sim/mutants/mutant.ts'
import { KILL_MUTANTS } from './kills.ts'
import {
  has,
  MARIADB,
  MONGODB,
  PG,
  POSTGRES_JS,
  POSTGRES_JS_FOLDER,
  type ProgramMutant,
  SQL,
  scenario,
  WITHOUT_CATALOG,
} from './mutant.ts'

const POSTGRES_JS_4 = 'postgres4/no-orm/deciding/on'
const POSTGRES_JS_4_OFF = 'postgres4/no-orm/deciding/off'

const PG_FOLDER = 'src/databases/postgres/pg'
const PG_WATCH = `${PG_FOLDER}/stalled-streams.ts`
const MYSQL = 'src/databases/mysql'
const MYSQL_WATCH = `${MYSQL}/statements/stalled-streams.ts`
const MYSQL_SENDER = `${MYSQL}/statements/statement-sender.ts`
const BRANCH_SQL = `${POSTGRES_JS_FOLDER}/branch-sql.ts`
const JS_SESSION = `${POSTGRES_JS_FOLDER}/session.ts`

/** The real build refuses a stalled stream after 5.25 s, so it would pass these hunts. */
const STALL = { patienceMs: 6_500, check: 'hang' } as const
/** With postgres.js 4, its rollback then waits two seconds behind the COPY. */
const COPY_STALL = { ...STALL, patienceMs: 8_500 }
/** For a mutant that fails without a hang, but only after seconds. */
const PATIENT = { patienceMs: 30_000 }

const UNWATCHED = 'if (!isCursor && isReadable === isWritable)'

export const STREAM_MUTANTS: readonly ProgramMutant[] = [
  ...KILL_MUTANTS,
  {
    name: 'a statement in the loop over a cursor of pg that hangs under strict',
    ...scenario(PG, 'pg-stall', 'cursor'),
    ...STALL,
    edits: [edit(PG_WATCH, UNWATCHED, 'if (isCursor || isReadable === isWritable)')],
  },
  {
    name: 'a statement in the loop over a stream of mysql2 that hangs under strict',
    ...scenario(MARIADB, 'mysql2-stall', 'stream'),
    ...STALL,
    edits: [edit(MYSQL_WATCH, '    watch?.start()\n', '')],
  },
  {
    name: 'a stalled cursor that causes no warning',
    ...scenario(PG, 'stall-warning', 'cursor'),
    isStrict: false,
    patienceMs: 7_500,
    check: 'missing-warning',
    edits: [edit(`${SQL}/ambient/stream-watch.ts`, 'else warnOnce(message)', '')],
  },
  {
    name: 'a statement in the loop over a COPY of pg that hangs under strict',
    ...scenario(PG, 'pg-stall', 'copy-to'),
    ...STALL,
    edits: [edit(PG_WATCH, UNWATCHED, 'if (!isCursor && !isWritable)')],
  },
  {
    name: 'a statement in the source of a COPY of pg that hangs under strict',
    ...scenario(PG, 'pg-stall', 'copy-from'),
    ...STALL,
    edits: [edit(PG_WATCH, UNWATCHED, 'if (!isCursor && !isReadable)')],
  },
  {
    name: 'a statement in the source of a LOAD DATA that hangs under strict',
    ...scenario(MARIADB, 'mysql2-stall', 'load'),
    ...STALL,
    edits: [edit(MYSQL_SENDER, 'watchInfile(args, this.queue)', 'args')],
  },
  {
    name: 'a statement after pause() of an idle connection of mysql2 that hangs',
    ...scenario(MARIADB, 'mysql2-stall', 'idle-pause'),
    check: 'hang',
    edits: [edit(MYSQL_WATCH, 'queue?.isBusy === false', 'false')],
  },
  {
    name: 'a statement during pause() of mysql2 that hangs under strict',
    ...scenario(MARIADB, 'mysql2-stall', 'pause'),
    ...STALL,
    edits: [edit(MYSQL_WATCH, 'watch ??= queue && new', 'watch ??= !queue?.isBusy ? undefined : new')],
  },
  {
    name: 'a statement in the loop over a COPY of postgres.js 4 that hangs under strict',
    ...scenario(POSTGRES_JS_4, 'postgres4-stall', 'loop'),
    ...COPY_STALL,
    edits: [edit(BRANCH_SQL, 'else watchCopy(result, this.queue)', '')],
  },
  {
    name: 'a statement that hangs behind a COPY whose first packet fills the buffer',
    ...scenario(POSTGRES_JS_4, 'postgres4-stall', 'full-buffer'),
    ...COPY_STALL,
    edits: [
      edit(`${POSTGRES_JS_FOLDER}/stalled-copy.ts`, 'rows.readableLength >= rows.readableHighWaterMark', 'false'),
    ],
  },
  {
    name: 'a refusal of a cursor that only waits for another one',
    ...scenario(PG, 'slow-reader', 'queued'),
    ...PATIENT,
    check: 'needless-abort',
    edits: [edit(PG_WATCH, 'turn = queue.underWay!', 'turn = queue.underWay!; watch.start()')],
  },
  {
    name: 'a refusal of a reader that takes long over one batch',
    ...scenario(PG, 'slow-reader', 'batch'),
    ...PATIENT,
    check: 'needless-abort',
    edits: [edit(PG_WATCH, "before(submittable, 'read', () => watch.progressed())", '')],
  },
  {
    name: 'a refusal of a LOAD DATA that waits for a lock',
    ...scenario(MARIADB, 'slow-load', 'lock'),
    ...PATIENT,
    check: 'needless-abort',
    edits: [edit(MYSQL_WATCH, "event === 'pause' || event === 'resume'", 'false')],
  },
  {
    name: 'a statement in the loop over a cursor of postgres.js that hangs',
    ...scenario(POSTGRES_JS, 'cursor-loop', 'iterator'),
    check: 'hang',
    edits: [
      // The driver's own cursor, which has the turn until its end.
      edit(
        `${POSTGRES_JS_FOLDER}/cursor.ts`,
        '  let number = 1\n',
        `  let number = 1
  let finish
  const cursor = await new Promise((resolve, reject) => {
    const send = ({ sql }) => new Promise((done) => ((finish = done), resolve(record.remake(sql).cursor(count))))
    route.run({ text: record.text(), send }).catch(reject)
  })
  try { return yield* cursor } finally { finish([]) }
`,
      ),
    ],
  },
  {
    name: 'a TypeError from a COPY of pg that is read after an abort',
    ...scenario(PG, 'pg-unready', 'copy-to'),
    patienceMs: 4_000,
    check: 'crash',
    edits: [edit(`${PG_FOLDER}/guarded-client.ts`, 'config === cursor && config instanceof Readable', 'false')],
  },
  {
    name: 'a rollback that waits for a failed query of pg without a Sync',
    ...scenario(PG, 'pg-unready', 'rows'),
    check: 'hang',
    edits: [edit(`${PG_FOLDER}/driver.ts`, 'mayLackSync.delete(this.#client)', 'false')],
  },
  {
    name: 'a rollback that waits behind a COPY TO of postgres.js 3',
    ...scenario(POSTGRES_JS, 'postgres3-unready', 'copy-to'),
    check: 'hang',
    edits: [edit(BRANCH_SQL, 'this.queue.work.hasStreamed = true', '')],
  },
  {
    name: 'an escape behind a stream that has paused its connection',
    cell: MARIADB,
    hazard: 'unread',
    roundPrograms: 1,
    shape: has((each) => each.kind === 'unread' && !each.isClosed),
    ...PATIENT,
    check: 'surviving-write',
    edits: [
      WITHOUT_CATALOG,
      edit(`${MYSQL}/driver.ts`, 'this.#core.resume()', 'void 0'),
      edit(`${MYSQL}/commands.ts`, 'sender.queue.isStopped || this.#emit', 'this.#emit'),
    ],
  },
  {
    name: 'an escape in a branch whose PREPARE waits behind a closed stream',
    ...scenario('mariadb/mysql2-promise/no-orm/embedded/on', 'queued-prepare', 'closed-stream'),
    ...PATIENT,
    check: 'surviving-write',
    edits: [WITHOUT_CATALOG, edit(`${SQL}/branch-lifecycle.ts`, 'await this.#connection.stopStream()', 'void 0')],
  },
  {
    name: 'an escape that a slow rollback hides after a stream has ended',
    ...scenario(MARIADB, 'slow-rollback', 'closed-stream'),
    ...PATIENT,
    check: 'surviving-write',
    edits: [
      WITHOUT_CATALOG,
      edit(
        `${MYSQL}/commands.ts`,
        '=== 0) stopCounting()',
        '=== 0 && finish !== undefined) (sender.queue.work.hasStreamed = true), stopCounting()',
      ),
    ],
  },
  {
    name: "an escape that a slow rollback hides after a statement's timeout",
    ...scenario(MARIADB, 'slow-rollback', 'timeout'),
    ...PATIENT,
    check: 'surviving-write',
    edits: [
      WITHOUT_CATALOG,
      edit(MYSQL_SENDER, '!(await this.#parts.interrupt())', '(await this.#parts.interrupt(), true)'),
    ],
  },
  {
    name: 'an abandoned statement of pg that keeps waiting for a lock',
    ...scenario(PG, 'abandoned-statement', 'lock'),
    check: 'hang',
    edits: [edit(`${PG_FOLDER}/driver.ts`, '!isBusy || !mayCancel(unanswered) || !canCancel(client)', 'true')],
  },
  {
    name: 'an abandoned statement of postgres.js that keeps waiting for a lock',
    ...scenario(POSTGRES_JS, 'abandoned-statement', 'lock'),
    check: 'hang',
    edits: [edit(JS_SESSION, 'if (target !== undefined)', 'if (false)')],
  },
  {
    name: 'an abandoned statement of mysql2 that keeps waiting for a lock',
    ...scenario(MARIADB, 'abandoned-statement', 'lock'),
    check: 'hang',
    edits: [edit(`${MYSQL}/killer.ts`, 'if (this.#isProxied) return false', 'return false')],
  },
  {
    name: 'an operation of MongoDB that outlives its aborted transaction',
    ...scenario(MONGODB, 'abandoned-operation', 'free-pool'),
    check: 'wrong-answer',
    edits: [
      edit('src/databases/mongodb/branch.ts', 'if (this.isBusy) void killSession', 'if (false) void killSession'),
    ],
  },
  {
    name: 'an operation of MongoDB that is not stopped because the pool is full',
    ...scenario(MONGODB, 'abandoned-operation', 'full-pool'),
    check: 'wrong-answer',
    edits: [edit('src/databases/mongodb/kill-session.ts', 'await withSpare(client, kill)', 'return')],
  },
  {
    name: 'a connection that postgres.js 3 loses because it was opened before the pool was wrapped',
    ...scenario(POSTGRES_JS, 'rejected-reserve', 'older'),
    check: 'hang',
    edits: [edit(`${POSTGRES_JS_FOLDER}/reservations.ts`, 'findOpenConnections(sql)\n', '\n')],
  },
  {
    name: 'a connection that postgres.js 3 gives to a reserve() whose new connection the server has refused',
    ...scenario(POSTGRES_JS, 'rejected-reserve', 'refused'),
    check: 'hang',
    edits: [edit(`${POSTGRES_JS_FOLDER}/rejected-reserve.ts`, 'seen.has(list)', 'true')],
  },
  {
    name: 'an expired connection that postgres.js 3 gives to a rejected reserve()',
    ...scenario(POSTGRES_JS, 'rejected-reserve', 'expired'),
    patienceMs: 4_000,
    check: 'hang',
    edits: [edit(`${POSTGRES_JS_FOLDER}/rejected-reserve.ts`, 'given.terminate()', 'void 0')],
  },
  {
    name: 'a connection that postgres.js 3 loses during its query for types',
    ...scenario(POSTGRES_JS, 'lost-connection', 'types'),
    check: 'crash',
    edits: [edit(`${POSTGRES_JS_FOLDER}/internals.ts`, "ARRAY_TYPES.test(this.strings[0] ?? '')", 'false')],
  },
  {
    name: 'a connection that postgres.js 3 opens after its end()',
    ...scenario(POSTGRES_JS, 'lost-connection', 'ended'),
    check: 'surviving-write',
    edits: [
      edit(`${POSTGRES_JS_FOLDER}/reservations.ts`, 'if (this.#isEnding) return Promise.reject(ended())', ''),
      edit(`${POSTGRES_JS_FOLDER}/reservations.ts`, 'if (this.#isEnding)\n', 'if (false)\n'),
    ],
  },
  {
    name: 'a silent connection of postgres.js 4 that never returns to its pool',
    ...scenario(POSTGRES_JS_4_OFF, 'lost-connection', 'silent'),
    patienceMs: 5_000,
    check: 'hang',
    edits: [edit(JS_SESSION, 'if (this.#connection.closedBy() === undefined) this.#connection.close()', '')],
  },
  {
    name: 'a connection of postgres.js 4 that the pool hands out while it closes',
    ...scenario(POSTGRES_JS_4_OFF, 'lost-connection', 'replaced'),
    check: 'needless-abort',
    edits: [
      edit(
        JS_SESSION,
        "'SELECT pg_terminate_backend(pg_backend_pid())'",
        "'SELECT 1 WHERE pg_terminate_backend(pg_backend_pid()) IS NULL'",
      ),
      edit(JS_SESSION, 'meanwhile.\n    await this.#terminate(TERMINATE)', 'meanwhile.\n    return'),
    ],
  },
  {
    name: 'an unknown outcome after postgres.js 4 has lost an idle session',
    ...scenario(POSTGRES_JS_4_OFF, 'lost-connection', 'idle'),
    check: 'wrong-answer',
    edits: [
      edit(
        `${POSTGRES_JS_FOLDER}/connection.ts`,
        'sent.connection?.closed instanceof Error',
        'internalsOf(pool).isTested && sent.connection?.closed',
      ),
    ],
  },
]
