import { type Edit, edit } from '../../sim/mutants/mutant.ts'
import type { Check } from '../oracle.ts'
import { flatten, type Hazard, type Program } from '../program.ts'

/** A fault that the product has had, and that generated programs must find. */
export interface ProgramMutant {
  readonly name: string
  /** Where to search. */
  readonly cell: string
  readonly hazard: Hazard
  /** For a rare fault: only generated programs of this shape are run. */
  readonly shape?: (program: Program) => boolean
  /** Default: true. */
  readonly isStrict?: boolean
  /** The check that must fail. */
  readonly check: Check
  readonly edits: readonly Edit[]
}

const PG = 'pg/no-orm/deciding/on'
const POSTGRES_JS = 'postgres3/no-orm/deciding/on'
const MARIADB = 'mariadb/mysql2-promise/no-orm/deciding/on'

const SQL = 'src/databases/sql'
const POSTGRES_JS_FOLDER = 'src/databases/postgres/postgres-js'
const QUEUE = `${SQL}/statement-queue.ts`
const PROXIES = `${SQL}/ambient/proxies.ts`
const RAW_POOL = `${SQL}/ambient/raw-pool.ts`
const MYSQL_SENDER = 'src/databases/mysql/statements/statement-sender.ts'
const JOINER = 'src/workflows/sql-tables/transaction-joiner.ts'

const IGNORE_GUEST_WORK = edit(QUEUE, 'this.work.poison(undoneGuestWork(this.resource))', 'void 0')

export const MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a write that is lost beside a nested rollback',
    cell: PG,
    hazard: 'beside',
    check: 'lost-write',
    edits: [IGNORE_GUEST_WORK, edit(`${SQL}/ambient/statement-gate.ts`, "? lendable : 'guest'", "? 'guest' : 'guest'")],
  },
  {
    name: 'an entity of TypeORM that keeps the id of a failed attempt',
    cell: 'pg/typeorm/deciding/on',
    hazard: 'failure',
    check: 'surviving-write',
    edits: [edit('src/integrations/typeorm/entity-snapshots.ts', '!known.has(entity)', 'false')],
  },
  {
    name: 'a retry that changes an older entity of TypeORM again',
    cell: 'pg/typeorm/deciding/on',
    hazard: 'failure',
    shape: ({ body }) =>
      body.at(-1)?.kind === 'retry' && body.some((each) => each.kind === 'write' && each.via === 'orm'),
    check: 'lost-write',
    edits: [edit('src/integrations/typeorm/entity-origins.ts', '[...written]', '[]')],
  },
  {
    name: "an entity of a failed attempt in MikroORM's identity map",
    cell: 'pg/mikro-orm/deciding/on',
    hazard: 'failure',
    check: 'lost-write',
    edits: [edit('src/integrations/mikro-orm/unit-of-work.ts', '() => invalidate(em, use)', '() => {}')],
  },
  {
    name: 'a message that is lost beside a nested rollback',
    cell: PG,
    hazard: 'beside',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(QUEUE, '!PLAIN_READ.test(', "!text?.includes('outbox') && !PLAIN_READ.test(")],
  },
  {
    name: 'a hidden PREPARE after the first statement of a string',
    cell: PG,
    hazard: 'hidden',
    check: 'left-prepared',
    edits: [
      edit(`${SQL}/branch-work.ts`, 'splitStatements(text, syntax)', 'splitStatements(text, syntax).slice(0, 1)'),
    ],
  },
  {
    name: 'a harmless nested comment that is refused',
    cell: PG,
    hazard: 'beside',
    check: 'needless-abort',
    edits: [edit(`${SQL}/split-statements.ts`, 'COMMENT_DELIMITER[kind]', 'COMMENT_DELIMITER.mysql')],
  },
  {
    name: "a COMMIT that only the server's reply shows",
    cell: PG,
    hazard: 'opaque',
    check: 'surviving-write',
    edits: [edit(QUEUE, '      this.escape()\n', '      void 0\n')],
  },
  {
    name: 'a helper method of a client that bypasses the queue',
    cell: PG,
    hazard: 'helper',
    check: 'surviving-write',
    edits: [
      edit(PROXIES, 'needsTarget(key, value) ? target : self', 'target'),
      edit(`${SQL}/ambient/connection-watch.ts`, 'this.#driver.divert(branch, method, args)', 'send()'),
    ],
  },
  {
    name: 'a helper method of a pool that commits by itself',
    cell: PG,
    hazard: 'helper',
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(PROXIES, 'needsTarget(key, value) ? target : self', 'target')],
  },
  {
    name: 'a wrapper around query() that waits for itself',
    cell: PG,
    hazard: 'wrapped',
    check: 'hang',
    edits: [edit(PROXIES, '(key) => Object.hasOwn(own, key))', '() => false)')],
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
  {
    name: 'a write to a MyISAM or Aria table that is sent',
    cell: MARIADB,
    hazard: 'non-transactional',
    check: 'needless-escape',
    edits: [edit(MYSQL_SENDER, "if (found.kind !== 'nonTransactional') continue", 'continue')],
  },
  {
    name: "a trigger's write that silently survives an abort",
    cell: MARIADB,
    hazard: 'trigger',
    check: 'surviving-write',
    edits: [edit(MYSQL_SENDER, '#reportIncomplete(): void {', '#reportIncomplete(): void { return;')],
  },
  {
    name: 'a write in a transaction that is open around transaction()',
    cell: PG,
    hazard: 'around',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(RAW_POOL, 'tracker.isOpen === true || isInTransaction === true', 'false')],
  },
  {
    name: 'a write on the original pool under strict',
    cell: PG,
    hazard: 'original',
    check: 'surviving-write',
    edits: [edit(RAW_POOL, '|| tx.isStrict !== true', '|| true'), edit(RAW_POOL, 'tx.isStrict === true', 'false')],
  },
  {
    name: 'a message without its handle under strict',
    cell: PG,
    hazard: 'loose-send',
    check: 'surviving-write',
    edits: [edit(JOINER, 'if (isStrict) {', 'if (false) {')],
  },
  {
    name: "a cursor's callback that runs outside the transaction",
    cell: POSTGRES_JS,
    hazard: 'cursor-callback',
    check: 'surviving-write',
    edits: [
      edit(
        'src/databases/postgres/postgres-js/cursor.ts',
        ' : callback(rows)',
        " : (await import('../../sql/index.ts')).detached(() => callback(rows))",
      ),
    ],
  },
  {
    name: 'an instance of Sequelize that is not restored after a failed attempt',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'failure',
    check: 'lost-write',
    edits: [edit(`${SQL}/sequelize/protections.ts`, '  restoreInstances(library.Model.prototype)', '')],
  },
  {
    name: 'a commit after a refused query of Sequelize',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'around',
    check: 'ignored-failure',
    edits: [edit(`${SQL}/sequelize/sequelize.ts`, '.abortWith', '.ignore')],
  },
  {
    name: 'a commit after a refused string that starts with BEGIN',
    cell: PG,
    hazard: 'hidden',
    check: 'ignored-failure',
    edits: [edit(`${SQL}/ambient/borrowed-connection.ts`, '[^;]*', '[^]*')],
  },
  {
    name: 'an escape that names the wrong database',
    cell: POSTGRES_JS,
    hazard: 'opaque',
    check: 'needless-escape',
    edits: [edit('src/databases/postgres/postgres-js/query.ts', 'escapeIn(error) !== undefined', 'false')],
  },
  {
    name: 'a transaction that a file of postgres.js replaces',
    cell: POSTGRES_JS,
    hazard: 'opaque',
    check: 'surviving-write',
    edits: [
      edit(
        `${POSTGRES_JS_FOLDER}/query.ts`,
        'const text = readFileSync(',
        "this.#text = ''; const text = readFileSync(",
      ),
    ],
  },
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
    name: "a failed write whose error another sender's rollback clears",
    cell: MARIADB,
    hazard: 'beside',
    isStrict: false,
    check: 'ignored-failure',
    edits: [
      edit(
        QUEUE,
        'attachCallSite(error)',
        "if (sender === 'guest' && this.#nested) this.#nested.afterGuest = undefined",
      ),
    ],
  },
  {
    name: "a batch of Prisma that is sent in another caller's transaction",
    cell: 'pg/prisma/deciding/on',
    hazard: 'failure',
    check: 'needless-abort',
    edits: [edit('src/integrations/prisma/protect-prisma.ts', '() => separateBatches(loaders)', '() => {}')],
  },
  {
    name: "a comment of MySQL that seems to end Kysely's transaction",
    cell: 'mariadb/kysely/deciding/on',
    hazard: 'late-send',
    check: 'needless-abort',
    edits: [edit('src/workflows/sql-tables/orm-handles.ts', "SYNTAX[kind], 'exec", "POSTGRES_SYNTAX, 'exec")],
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
    edits: [edit(`${SQL}/sequelize/sequelize.ts`, '!watched.has(connection)', 'false')],
  },
  {
    name: 'a connection of postgres.js 3 that is lost before its first statement',
    cell: POSTGRES_JS,
    hazard: 'idle',
    check: 'crash',
    edits: [edit(`${POSTGRES_JS_FOLDER}/session.ts`, 'process.nextTick(() => this.#watchIfUnused())', 'void 0')],
  },
]
