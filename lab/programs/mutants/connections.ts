// Faults of pools, their connections, and the helpers that applications add to them.
import { edit } from '../../sim/mutants/mutant.ts'
import { flatten, type Program } from '../program.ts'
import { has, MARIADB, PG, POSTGRES_JS, POSTGRES_JS_FOLDER, type ProgramMutant, RAW_POOL, SQL } from './mutant.ts'

const PROXIES = `${SQL}/ambient/proxies.ts`
const BYPASS_QUEUE = [
  edit(PROXIES, 'needsTarget(key, value) ? target : self', 'target'),
  edit(`${SQL}/ambient/connection-watch.ts`, 'this.#driver.divert(branch, method, args)', 'send()'),
]
const WRAP_RAW_CLIENT = edit(PROXIES, '(key) => Object.hasOwn(own, key))', '() => false)')

/** Programs that release their connection, and whose rollback would then undo the write of its next user. */
const releases =
  (isRaw: boolean) =>
  ({ body }: Program): boolean =>
    body.at(-1)?.kind === 'throw' && body.some((each) => each.kind === 'release' && each.isRaw === isRaw)

export const CONNECTION_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a helper method of a client that bypasses the queue',
    cell: PG,
    hazard: 'helper',
    check: 'surviving-write',
    edits: BYPASS_QUEUE,
  },
  {
    name: 'a helper method of a mysql2 connection that bypasses the queue',
    cell: MARIADB,
    hazard: 'helper',
    check: 'lost-write',
    edits: BYPASS_QUEUE,
  },
  {
    name: "a subclass's super.query() on the raw client",
    cell: PG,
    hazard: 'helper',
    shape: ({ body: [first] }) => first?.kind === 'write' && first.style === 'arrow' && first.via !== 'pool',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/pg/guarded-client.ts', '  watchSuperCalls,\n  isIn', '  isIn')],
  },
  {
    name: 'a helper method of a pool that commits by itself',
    cell: PG,
    hazard: 'helper',
    shape: has((each) => each.kind === 'write' && each.via === 'pool' && each.style === 'inherited'),
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(PROXIES, 'needsTarget(key, value) ? target : self', 'target')],
  },
  {
    name: 'a wrapper around query() that waits for itself',
    cell: PG,
    hazard: 'wrapped',
    check: 'hang',
    edits: [WRAP_RAW_CLIENT],
  },
  {
    name: 'a wrapper around execute() of mysql2 that waits for itself',
    cell: 'mariadb/mysql2-callback/no-orm/deciding/on',
    hazard: 'wrapped',
    shape: ({ body }) => flatten(body).some((each) => each.kind === 'write' && each.style === 'wrapped-execute'),
    check: 'hang',
    edits: [WRAP_RAW_CLIENT],
  },
  {
    name: 'abandoned work that is committed with pg',
    cell: PG,
    hazard: 'abandoned',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/pg/driver.ts', 'if (!mayBeInTransaction)', 'if (true)')],
  },
  {
    name: 'abandoned work that is committed with postgres.js',
    cell: POSTGRES_JS,
    hazard: 'abandoned',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/postgres-js/abandoned-work.ts', "THEN 'f'", "OR true THEN 'f'")],
  },
  {
    name: 'abandoned work that is committed with mysql2',
    cell: MARIADB,
    hazard: 'abandoned',
    check: 'surviving-write',
    edits: [edit('src/databases/mysql/driver.ts', 'await this.run(PLAIN_ROLLBACK)', '')],
  },
  ...Object.entries({ pg: PG, mysql2: MARIADB }).map(
    ([driver, cell]): ProgramMutant => ({
      name: `a saga that is begun in an abandoned transaction with ${driver}`,
      cell,
      hazard: 'abandoned',
      shape: ({ frame }) => frame.kind === 'abandoned' && frame.nextUser === 'saga' && frame.sessions === 'all',
      roundPrograms: 2,
      check: 'lost-write',
      edits: [edit('src/workflows/sql-tables/table-sessions.ts', 'autocommit === undefined', 'true')],
    }),
  ),
  {
    name: "the application's reserve() that postgres.js 3 loses when a branch's connection closes",
    cell: POSTGRES_JS,
    hazard: 'crowded',
    check: 'hang',
    edits: [
      edit(
        `${POSTGRES_JS_FOLDER}/raw-pool.ts`,
        'const { unsafe, file, begin }',
        'const { unsafe, file, begin, reserve }',
      ),
      edit(`${POSTGRES_JS_FOLDER}/raw-pool.ts`, 'reservations.take()', 'reserve.call(sql)'),
    ],
  },
  {
    name: "a lost connection that keeps its place in Sequelize's pool",
    cell: 'mariadb/sequelize/deciding/on',
    hazard: 'network',
    shape: ({ fault, body: [first] }) =>
      fault?.after === 0 &&
      first?.kind === 'outside' &&
      flatten(first.body).some((each) => 'via' in each && each.via === 'pool'),
    check: 'leaked-connection',
    edits: [edit(`${SQL}/orm-objects/pool-over.ts`, '!watched.has(connection)', 'false')],
  },
  {
    name: 'a connection of postgres.js 3 that is lost before its first statement',
    cell: POSTGRES_JS,
    hazard: 'idle',
    check: 'crash',
    edits: [edit(`${POSTGRES_JS_FOLDER}/session.ts`, 'process.nextTick(() => this.#watchIfUnused())', 'void 0')],
  },
  {
    name: 'a private helper of a pool that commits by itself',
    cell: PG,
    hazard: 'helper',
    shape: has((each) => each.kind === 'write' && each.via === 'pool' && each.style === '_private'),
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(RAW_POOL, 'helperPool(pool)', 'undefined')],
  },
  {
    name: "a branch's raw connection that a helper releases",
    cell: MARIADB,
    hazard: 'release',
    shape: releases(true),
    check: 'lost-write',
    edits: [edit(`${SQL}/pooled-session.ts`, 'connection.release = keep', '')],
  },
  {
    name: "a branch's connection that is released to the original pool of mysql2",
    cell: MARIADB,
    hazard: 'release',
    shape: releases(false),
    // The pool hands out the wrapper, on which Concordat's own listener fails before any write.
    check: 'crash',
    edits: [edit('src/databases/mysql/ambient-pool.ts', '  guardRelease(pool)\n', '')],
  },
  {
    name: "a branch's raw connection that a helper passes to releaseConnection()",
    cell: MARIADB,
    hazard: 'release',
    shape: releases(true),
    check: 'lost-write',
    edits: [edit(`${SQL}/pooled-session.ts`, 'connection.release === keep', 'false')],
  },
]
