// Faults that send a write in the wrong transaction, too late, or not at all.
import { edit } from '../../sim/mutants/mutant.ts'
import { LAZY_MUTANTS } from './lazy.ts'
import { METHOD_MUTANTS } from './methods.ts'
import {
  AMBIENT,
  has,
  MARIADB,
  MONGODB,
  PG,
  POSTGRES_JS,
  POSTGRES_JS_FOLDER,
  type ProgramMutant,
  RAW_POOL,
  SQL,
} from './mutant.ts'

const POSTGRES_JS_QUERY = `${POSTGRES_JS_FOLDER}/query.ts`
const LATE_WORK = `${SQL}/ambient/late-work.ts`
const COMMAND_MONITOR = 'src/databases/mongodb/command-monitor.ts'
const JOINER = 'src/workflows/sql-tables/transaction-joiner.ts'

const ALLOW_DURING_COMMIT = edit(LATE_WORK, 'tx.hooks === undefined', 'true')
const NEVER_RESEND = edit(LATE_WORK, 'sentIn?.hasFailed !== true', 'true')

export const CONTEXT_MUTANTS: readonly ProgramMutant[] = [
  ...METHOD_MUTANTS,
  ...LAZY_MUTANTS,
  {
    name: "a transaction in outside() that writes on the outer one's connection",
    cell: PG,
    hazard: 'inner',
    check: 'lost-write',
    edits: [edit(`${SQL}/ambient/statement-gate.ts`, 'refuseForeign(queue, false)', 'undefined')],
  },
  {
    name: "a transaction that writes on a concurrent one's connection",
    cell: PG,
    hazard: 'inner',
    check: 'lost-write',
    edits: [edit(`${SQL}/ambient/statement-gate.ts`, 'isAfterBegin && surroundingTxid()', 'surroundingTxid()')],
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
    name: 'a commit after a refused query of Sequelize',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'around',
    check: 'ignored-failure',
    edits: [edit(`${SQL}/sequelize/sequelize.ts`, '.abortWith', '.ignore')],
  },
  {
    name: "a batch of Prisma that is sent in another caller's transaction",
    cell: 'pg/prisma/deciding/on',
    hazard: 'failure',
    check: 'needless-abort',
    edits: [edit('src/integrations/prisma/protect-prisma.ts', '() => separateBatches(loaders)', '() => {}')],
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
    name: "the callback of a cursor's close() that runs outside the transaction",
    cell: PG,
    hazard: 'close-callback',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/pg/guarded-client.ts', '...bindCallback(args)', '...args')],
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
    name: 'a transaction that a handler begins during a commit that fails',
    cell: PG,
    hazard: 'doomed',
    check: 'surviving-write',
    edits: [edit(AMBIENT, 'ambient?.isStrict !== true ||', 'true ||'), ALLOW_DURING_COMMIT],
  },
  {
    name: 'a write on the original pool during a commit that fails',
    cell: PG,
    hazard: 'doomed',
    check: 'surviving-write',
    edits: [ALLOW_DURING_COMMIT],
  },
  {
    name: 'a write on a released client during a commit that fails',
    cell: PG,
    hazard: 'doomed',
    shape: has((each) => each.kind === 'doomed' && each.late === 'released'),
    roundPrograms: 8,
    check: 'surviving-write',
    edits: [
      edit(`${SQL}/ambient/connection-watch.ts`, 'return refuseLateWork(', 'if (tx?.hasFailed) return refuseLateWork('),
    ],
  },
  {
    name: 'a saga that runs during a commit that fails',
    cell: PG,
    hazard: 'saga',
    roundPrograms: 10,
    check: 'surviving-write',
    edits: [edit('src/workflows/sql-tables/outside-transaction.ts', 'await pendingCommit()', ''), ALLOW_DURING_COMMIT],
  },
  {
    name: 'a write that Prisma skips behind a query that found no record',
    cell: 'pg/prisma/deciding/on',
    hazard: 'missing',
    check: 'lost-write',
    edits: [edit('src/integrations/prisma/internals.ts', '() => sendAll(requests)', '() => batchLoader(requests)')],
  },
  {
    name: 'a write from a type parser of pg under strict',
    cell: PG,
    hazard: 'parser',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/pg/guarded-client.ts', 'parseInCallerContext(client)', 'undefined')],
  },
  {
    name: 'a write from a type parser of mysql2 under strict',
    cell: MARIADB,
    hazard: 'parser',
    check: 'surviving-write',
    edits: [edit('src/databases/mysql/internals.ts', "['execute']", '[]')],
  },
  {
    name: 'a write from a type parser of postgres.js under strict',
    cell: 'postgres4/no-orm/deciding/on',
    hazard: 'parser',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/postgres-js/query.ts', "method === 'parsers'", 'false')],
  },
  {
    name: 'a write from the source of a LOAD DATA under strict',
    cell: MARIADB,
    hazard: 'infile',
    check: 'surviving-write',
    edits: [
      edit('src/databases/mysql/statements/statement-arguments.ts', '= inCallerContext(', '= ('),
      // This gives the factory its caller's context too.
      edit('src/databases/mysql/internals.ts', "['execute']", '[]'),
    ],
  },
  {
    name: "a transaction in outside() that writes through the outer one's MongoDB session",
    cell: MONGODB,
    hazard: 'inner',
    check: 'lost-write',
    edits: [edit(COMMAND_MONITOR, 'refuseForeignWrite(this.#resource, branch.gid)', 'undefined')],
  },
  {
    name: "a transaction in outside() that writes through the outer one's key-value branch",
    cell: 'pg/no-orm/fleet/on',
    hazard: 'key-value',
    shape: ({ body }) =>
      body.at(-1)?.kind === 'throw' && body.some((each) => each.kind === 'put' && each.sender === 'inner'),
    roundPrograms: 4,
    check: 'lost-write',
    edits: [
      edit(
        'src/databases/kv/client/key-value-branch.ts',
        'refuseForeignWrite(this.#participant, this.txid)',
        'undefined',
      ),
    ],
  },
]
