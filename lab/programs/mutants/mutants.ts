import { type Edit, edit } from '../../sim/mutants/mutant.ts'
import type { Check } from '../oracle.ts'
import { flatten, type Hazard, type Operation, type Program, type Style } from '../program.ts'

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
const MIKRO_ORM = 'pg/mikro-orm/deciding/on'
const MONGODB = 'mongodb'

const SQL = 'src/databases/sql'
const POSTGRES_JS_FOLDER = 'src/databases/postgres/postgres-js'
const POSTGRES_JS_QUERY = `${POSTGRES_JS_FOLDER}/query.ts`
const LATE_WORK = `${SQL}/ambient/late-work.ts`
const COMMAND_MONITOR = 'src/databases/mongodb/command-monitor.ts'
const QUEUE = `${SQL}/statement-queue.ts`
const PROXIES = `${SQL}/ambient/proxies.ts`
const RAW_POOL = `${SQL}/ambient/raw-pool.ts`
const MYSQL_BRANCH = 'src/databases/mysql/branch.ts'
const MYSQL_SENDER = 'src/databases/mysql/statements/statement-sender.ts'
const AMBIENT = 'src/client/ambient.ts'
const UNIT_OF_WORK = 'src/integrations/mikro-orm/unit-of-work.ts'
const TYPEORM = 'src/integrations/typeorm/typeorm.ts'
const SAVEPOINT_SCOPE = 'src/workflows/sql-tables/savepoint-scope.ts'
const JOINER = 'src/workflows/sql-tables/transaction-joiner.ts'

const IGNORE_GUEST_WORK = edit(QUEUE, 'this.work.poison(undoneGuestWork(this.resource))', 'void 0')

const BYPASS_QUEUE = [
  edit(PROXIES, 'needsTarget(key, value) ? target : self', 'target'),
  edit(`${SQL}/ambient/connection-watch.ts`, 'this.#driver.divert(branch, method, args)', 'send()'),
]
const WRAP_RAW_CLIENT = edit(PROXIES, '(key) => Object.hasOwn(own, key))', '() => false)')

const TRUST_SYNTAX = edit('src/databases/postgres/statement-rules.ts', '[true, false]', '[false]')
const NEVER_RESEND = edit(LATE_WORK, 'sentIn?.hasFailed !== true', 'true')

const has =
  (matches: (operation: Operation) => boolean) =>
  ({ body }: Program): boolean =>
    body.some(matches)

const hasOrmWrite = (styles: readonly Style[]) =>
  has((each) => each.kind === 'write' && each.side === 'a' && each.via === 'orm' && styles.includes(each.style))

/** Programs whose first attempt writes in one of `styles` and reaches its end. This hazard makes no statement fail. */
const retried = (...styles: Style[]): Pick<ProgramMutant, 'hazard' | 'shape'> => ({
  hazard: 'late-send',
  shape: (program) => program.body.at(-1)?.kind === 'retry' && hasOrmWrite(styles)(program),
})
const RETRIED_SAVE = retried('callback', 'prepared', 'events')

/** Programs that release their connection, and whose rollback would then undo the write of its next user. */
const releases =
  (isRaw: boolean) =>
  ({ body }: Program): boolean =>
    body.at(-1)?.kind === 'throw' && body.some((each) => each.kind === 'release' && each.isRaw === isRaw)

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
    ...RETRIED_SAVE,
    check: 'surviving-write',
    edits: [edit('src/integrations/typeorm/entity-snapshots.ts', '!known.has(entity)', 'false')],
  },
  {
    name: 'a retry that changes an older entity of TypeORM again',
    cell: 'pg/typeorm/deciding/on',
    ...RETRIED_SAVE,
    check: 'lost-write',
    edits: [edit('src/integrations/typeorm/entity-origins.ts', '[...written]', '[]')],
  },
  {
    name: "an entity of a failed attempt in MikroORM's identity map",
    cell: MIKRO_ORM,
    ...RETRIED_SAVE,
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, '() => invalidate(em, use)', '() => {}')],
  },
  {
    name: 'a message that is lost beside a nested rollback',
    cell: PG,
    hazard: 'beside',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(QUEUE, '!isOfScope &&', "!isOfScope && !text?.includes('outbox') &&")],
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
    name: 'a write that is lost with a nested transaction that never ends',
    cell: PG,
    hazard: 'unended',
    check: 'lost-write',
    edits: [
      edit(
        `${SQL}/ambient/borrowed-connection.ts`,
        'if (this.tx.isStrict === true) work.poison',
        'if (false) work.poison',
      ),
    ],
  },
  {
    name: "a transaction in outside() that writes on the outer one's connection",
    cell: PG,
    hazard: 'inner',
    check: 'lost-write',
    edits: [edit(`${SQL}/ambient/statement-gate.ts`, 'refuseForeign(queue, false)', 'undefined')],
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
    edits: [edit(RAW_POOL, '(tx.isStrict !== true)', '(true)'), edit(RAW_POOL, 'tx.isStrict === true', 'false')],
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
    edits: [edit(`${SQL}/sequelize/internals.ts`, '  restoreInstances(library.Model.prototype)', '')],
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
    name: 'a transaction that late code begins after its attempt has failed',
    cell: PG,
    hazard: 'straggler',
    shape: has((each) => each.kind === 'straggler' && each.isJoined),
    check: 'surviving-write',
    edits: [edit(AMBIENT, 'refuseLateWork(ambient,', 'refuseLateWork(undefined,')],
  },
  {
    name: 'a write on the original pool after its attempt has failed',
    cell: MARIADB,
    hazard: 'straggler',
    shape: has((each) => each.kind === 'straggler' && each.via === 'original'),
    check: 'surviving-write',
    edits: [edit(LATE_WORK, 'tx?.hasFailed !== true', 'true')],
  },
  {
    name: 'a helper that holds the raw connection after its attempt has failed',
    cell: PG,
    hazard: 'straggler',
    isStrict: false,
    shape: has((each) => each.kind === 'straggler' && each.style === 'closure'),
    check: 'surviving-write',
    edits: [edit(LATE_WORK, 'used.get(tx)?.has(connection) !== true', 'true')],
  },
  {
    name: 'a retry that skips a premade write of postgres.js',
    cell: POSTGRES_JS,
    hazard: 'premade',
    check: 'lost-write',
    edits: [NEVER_RESEND],
  },
  {
    name: 'a retry that skips a premade write of Prisma',
    cell: 'pg/prisma/deciding/on',
    hazard: 'premade',
    check: 'lost-write',
    edits: [NEVER_RESEND],
  },
  {
    name: 'a write of postgres.js that stays in the outside() around its transaction',
    cell: POSTGRES_JS,
    hazard: 'premade',
    shape: ({ frame }) => frame.kind === 'outside',
    check: 'surviving-write',
    edits: [edit(POSTGRES_JS_QUERY, "{ kind: 'madeOutside', around: surroundingTxid() }", "{ kind: 'outside' }")],
  },
  {
    name: 'a write of the enlisted function that is never awaited',
    cell: POSTGRES_JS,
    hazard: 'unsent',
    check: 'ignored-failure',
    edits: [edit(POSTGRES_JS_QUERY, 'route.tx ?? ambientTransaction()', 'route.tx')],
  },
  {
    name: 'a file of postgres.js that is never awaited',
    cell: POSTGRES_JS,
    hazard: 'unsent',
    check: 'ignored-failure',
    edits: [edit(POSTGRES_JS_QUERY, "return source.kind === 'file'", 'return false')],
  },
  {
    name: 'a write behind a CTE or a fragment that is never awaited',
    cell: POSTGRES_JS,
    hazard: 'unsent',
    check: 'ignored-failure',
    edits: [edit(POSTGRES_JS_QUERY, '!UNDECIDED.test(beginning)', 'true')],
  },
  {
    name: 'a write that a parallel savepoint() of postgres.js undoes',
    cell: POSTGRES_JS,
    hazard: 'sibling',
    check: 'lost-write',
    edits: [
      edit(
        `${POSTGRES_JS_FOLDER}/ambient-sql.ts`,
        'queue.work.poison(new UnsafeCallError(UNDONE_PARALLEL_WORK))',
        'void 0',
      ),
    ],
  },
  {
    name: "the callback of a cursor's close() that runs outside the transaction",
    cell: PG,
    hazard: 'close-callback',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/pg/guarded-client.ts', '...bindCallback(args)', '...args')],
  },
  {
    name: 'an escape that a later error in its string hides from postgres.js',
    cell: POSTGRES_JS,
    hazard: 'misread',
    check: 'surviving-write',
    edits: [TRUST_SYNTAX],
  },
  {
    name: "an escape that a later error in its string hides from pg's public API",
    cell: 'pg/no-orm/deciding/off',
    hazard: 'misread',
    check: 'surviving-write',
    edits: [TRUST_SYNTAX],
  },
  {
    name: 'a commit after a plain call has waited for its own nested transaction',
    cell: PG,
    hazard: 'self-wait',
    check: 'ignored-failure',
    edits: [
      edit(QUEUE, 'NESTED_WAIT_MS = 5_000', 'NESTED_WAIT_MS = 50'),
      edit(QUEUE, 'tx.abortWith?.(error)', 'void 0'),
    ],
  },
  {
    name: 'a write in a transaction of MongoDB that is open around transaction()',
    cell: MONGODB,
    hazard: 'around',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(COMMAND_MONITOR, 'if (isReliable &&', 'if (false &&')],
  },
  {
    name: 'a write of MongoDB without its session under strict',
    cell: MONGODB,
    hazard: 'original',
    check: 'surviving-write',
    edits: [edit(COMMAND_MONITOR, 'if (tx.isStrict && isWrite(event))', 'if (false)')],
  },
  {
    name: 'a write of failed once() work to another database',
    cell: PG,
    hazard: 'once',
    shape: has((each) => each.kind === 'once' && each.rest === 'elsewhere'),
    check: 'surviving-write',
    edits: [edit(SAVEPOINT_SCOPE, 'scope.hasWrittenElsewhere ||= isElsewhere', 'continue')],
  },
  {
    name: 'a write of once() work after its rollback',
    cell: MARIADB,
    hazard: 'once',
    shape: has((each) => each.kind === 'once' && each.rest === 'late'),
    check: 'surviving-write',
    edits: [edit(SAVEPOINT_SCOPE, "scope.state = 'undone'", 'continue')],
  },
  {
    name: 'a late write of failed once() work to another database',
    cell: PG,
    hazard: 'once',
    shape: has((each) => each.kind === 'once' && each.rest === 'late-elsewhere'),
    check: 'surviving-write',
    edits: [edit(SAVEPOINT_SCOPE, 'if (isElsewhere ||', 'if (isElsewhere) continue; else if (')],
  },
  {
    name: 'a transaction that the rest of a rolled-back method begins',
    cell: PG,
    hazard: 'method',
    shape: has((each) => each.kind === 'method' && each.rest === 'late-joined'),
    check: 'surviving-write',
    edits: [edit(AMBIENT, 'this.#endedScopes ??= this.#tx?.scopes', '')],
  },
  {
    name: 'a change of an entity by the rest of a rolled-back method',
    cell: MIKRO_ORM,
    hazard: 'method',
    shape: has((each) => each.kind === 'method' && each.rest === 'late-entity'),
    check: 'surviving-write',
    edits: [edit(AMBIENT, 'this.#tx?.scopes?.checkCaller()', '')],
  },
  {
    name: 'a transaction that a handler begins during a commit that fails',
    cell: PG,
    hazard: 'doomed',
    check: 'surviving-write',
    edits: [edit(AMBIENT, 'ambient?.isStrict !== true ||', 'true ||')],
  },
  {
    name: 'a change of an instance of Sequelize after its attempt has failed',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && each.isLate),
    check: 'surviving-write',
    edits: [edit(`${SQL}/orm-objects/restorer.ts`, '    this.#checkLate(object)\n', '')],
  },
  {
    name: 'a change of an entity of MikroORM after its attempt has failed',
    cell: MIKRO_ORM,
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && each.isLate),
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'tx?.hasFailed === true', 'false')],
  },
  {
    name: 'a flush of MikroORM that writes the change of a failed attempt',
    cell: MIKRO_ORM,
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && !each.isLate),
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'if (hasStaleChanges(em))', 'if (false)')],
  },
  {
    name: 'an unsaved entity of MikroORM that keeps the change of a failed attempt',
    cell: MIKRO_ORM,
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && !each.isLate),
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'return differsFromDraft(entity)', 'return false')],
  },
  {
    name: 'a forgotten flush of MikroORM under strict',
    cell: MIKRO_ORM,
    hazard: 'unflushed',
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'requireFlush(em, use)', 'void 0')],
  },
  {
    name: 'an entity that is left to a transaction of MikroORM around transaction()',
    cell: MIKRO_ORM,
    hazard: 'around',
    shape: has((each) => each.kind === 'unflushed'),
    isStrict: false,
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'throw refuseUnsafe(tx, AROUND)', 'void 0')],
  },
  {
    name: "a write that another sender's savepoint in SQL undoes",
    cell: PG,
    hazard: 'savepoint',
    check: 'lost-write',
    edits: [edit(`${SQL}/branch-work.ts`, 'this.poison(lostWork)', 'void 0')],
  },
  {
    name: 'a write that a parallel savepoint of TypeORM undoes',
    cell: 'pg/typeorm/deciding/on',
    hazard: 'savepoint',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(TYPEORM, 'owningSavepoints(call)', 'call()')],
  },
  {
    name: 'a write that is queued behind the ROLLBACK of its nested transaction',
    cell: PG,
    hazard: 'overlap',
    shape: has((each) => each.kind === 'overlap' && each.form === 'late'),
    check: 'surviving-write',
    edits: [edit(`${SQL}/ambient/borrowed-connection.ts`, 'this.#lastRollback = rollback', '')],
  },
  {
    name: 'a write that is queued behind the rollback of its savepoint',
    cell: PG,
    hazard: 'overlap',
    shape: has((each) => each.kind === 'overlap' && each.form === 'late-savepoint'),
    check: 'surviving-write',
    edits: [edit(`${SQL}/ambient/savepoint-owners.ts`, ' || waiting.includes(sender)', '')],
  },
  {
    name: 'a parallel write that a savepoint on the same handle undoes',
    cell: PG,
    hazard: 'overlap',
    shape: has((each) => each.kind === 'overlap' && each.form === 'beside'),
    check: 'lost-write',
    edits: [edit(`${SQL}/ambient/savepoint-owners.ts`, 'parallel.includes(sender)', 'false')],
  },
  {
    name: 'a parallel write that the savepoint of plain calls undoes',
    cell: PG,
    hazard: 'overlap',
    shape: has((each) => each.kind === 'overlap' && each.form === 'plain'),
    check: 'lost-write',
    edits: [edit(`${SQL}/ambient/savepoint-owners.ts`, ' || this.#overlapped.has(name)', '')],
  },
  {
    name: 'a released handle that reaches the next nested transaction',
    cell: PG,
    hazard: 'overlap',
    shape: has((each) => (each.kind === 'overlap' && each.form === 'stale') || each.kind === 'nested'),
    check: 'surviving-write',
    edits: [edit(`${SQL}/ambient/connection-loans.ts`, 'this.#lease.mayBeOutlived', 'false')],
  },
  {
    name: 'a write on a handle of postgres.js after its rollback',
    cell: POSTGRES_JS,
    hazard: 'late-handle',
    check: 'surviving-write',
    edits: [edit(`${POSTGRES_JS_FOLDER}/ambient-sql.ts`, 'isUndone = true', '')],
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
    name: 'a write that Prisma skips behind a query that found no record',
    cell: 'pg/prisma/deciding/on',
    hazard: 'missing',
    check: 'lost-write',
    edits: [edit('src/integrations/prisma/internals.ts', '() => sendAll(requests)', '() => batchLoader(requests)')],
  },
  {
    name: 'an unmarked change of a JSON value that a failed attempt leaves',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'unmarked',
    check: 'surviving-write',
    edits: [edit(`${SQL}/orm-objects/restorer.ts`, 'this.#checkSuspect(value)', '')],
  },
  {
    name: 'a commit hook that was rolled back to a savepoint whose name a nested method reused',
    cell: PG,
    hazard: 'shadowed',
    check: 'surviving-write',
    edits: [edit('src/client/nested-scopes.ts', 'database.queue.work.savepoint =', 'void')],
  },
  {
    name: 'a write from the source of a LOAD DATA under strict',
    cell: MARIADB,
    hazard: 'infile',
    check: 'surviving-write',
    edits: [edit('src/databases/mysql/statements/statement-arguments.ts', '= inCallerContext(', '= (')],
  },
  {
    name: 'a write that a parallel inner transaction of Sequelize undoes',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'savepoint',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(`${SQL}/sequelize/internals.ts`, 'owningSavepoints(call)', 'call()')],
  },
  {
    name: "a transaction in outside() that writes through the outer one's MongoDB session",
    cell: MONGODB,
    hazard: 'inner',
    check: 'lost-write',
    edits: [edit(COMMAND_MONITOR, 'refuseForeignWrite(this.#resource, branch.gid)', 'undefined')],
  },
  {
    name: "a PREPARE after a procedure's hidden ROLLBACK",
    cell: 'mariadb/mysql2-promise/no-orm/embedded/on',
    hazard: 'procedure',
    check: 'surviving-write',
    edits: [edit(MYSQL_BRANCH, 'if (hidden !== undefined) return', 'if (false) return')],
  },
  {
    name: "a one-phase commit after a procedure's hidden ROLLBACK",
    cell: MARIADB,
    hazard: 'procedure',
    check: 'surviving-write',
    edits: [edit(MYSQL_BRANCH, 'if (hidden !== undefined) throw new', 'if (false) throw new')],
  },
  {
    name: "a query builder's values that a listener of TypeORM changed in a failed attempt",
    cell: 'pg/typeorm/deciding/on',
    ...retried('text'),
    check: 'surviving-write',
    edits: [edit(TYPEORM, 'beforeListeners(runner, restoreValues)', '')],
  },
  {
    name: "an undone row in TypeORM's result cache",
    cell: 'pg/typeorm/deciding/on',
    hazard: 'remembered',
    check: 'lost-write',
    edits: [edit(TYPEORM, 'source.queryResultCache !== undefined', 'false')],
  },
  {
    name: "an undone row in MikroORM's result cache",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'cached'),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'skipCacheWrites(root', 'void (root')],
  },
  {
    name: "an undone upsert in MikroORM's identity map",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'upserted'),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'const use = claimContext(self)', 'const use = undefined')],
  },
  {
    name: "an undone row that a nested method has loaded into its caller's identity map",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'loaded' && each.failing === 'shared-method'),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, '    detachAdded(em, older)\n', '')],
  },
  {
    name: "an entity that a failed nested method leaves for its caller's flush",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'queued' && each.failing === 'shared-method'),
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'watchGuest(em, last)', '')],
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
  {
    name: 'an escape behind a stream that is not read any more',
    cell: MARIADB,
    hazard: 'unread',
    shape: has((each) => each.kind === 'unread' && each.isClosed),
    check: 'surviving-write',
    edits: [
      edit(
        `${SQL}/branch-connection.ts`,
        'async stopStream(): Promise<void> {',
        'async stopStream() { return this.discard();',
      ),
    ],
  },
  {
    name: "an escape that a slow rollback reports after the caller's wait",
    cell: MARIADB,
    hazard: 'trigger',
    check: 'surviving-write',
    edits: [
      edit('src/client/commit/finisher.ts', 'await waitAtMost(this.#clock, DEFAULTS.finishWaitMs, all)', ''),
      edit('src/client/transaction-runner.ts', 'rollbacks.length > 0', 'false'),
    ],
  },
  {
    name: 'a write to a foreign table that a read-only vote commits',
    cell: 'pg/no-orm/embedded/on',
    hazard: 'foreign',
    shape: ({ body }) =>
      body.some(({ kind }) => kind === 'doomed') &&
      flatten(body).filter((each) => 'side' in each && each.side === 'a').length === 1,
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/branch/branch-sender.ts', 'reply.rows[0]?.has_foreign !== true', 'true')],
  },
]
