// Faults with ORMs, and with releases of libraries that Concordat has not been tested with.
import { edit } from '../../sim/mutants/mutant.ts'
import {
  MARIADB,
  MIKRO_ORM,
  MONGODB,
  MONGOOSE,
  PG,
  type ProgramMutant,
  QUEUE,
  SQL,
  scenario,
  TYPEORM,
} from './mutant.ts'

const PG_TYPEORM = 'pg/typeorm/deciding/on'
const PG_SEQUELIZE = 'pg/sequelize/deciding/on'
const PG_PRISMA = 'pg/prisma/deciding/on'

const PG_INTERNALS = 'src/databases/postgres/pg/internals.ts'
const SEQUELIZE_INTERNALS = `${SQL}/sequelize/internals.ts`
const MIKRO_ORM_INTERNALS = 'src/integrations/mikro-orm/internals.ts'
const MONGOOSE_INTERNALS = 'src/databases/mongodb/mongoose-internals.ts'
const PROTECT_PRISMA = 'src/integrations/prisma/protect-prisma.ts'
const RESTORER = `${SQL}/orm-objects/restorer.ts`
const BRANCH_WORK = `${SQL}/branch-work.ts`
const NESTED_SCOPES = 'src/client/nested-scopes.ts'

const UNTESTED: readonly ProgramMutant[] = [
  {
    name: 'an untested pg whose super.query() is unprotected without a warning',
    ...scenario(PG, 'untested-pg', 'queue'),
    check: 'missing-warning',
    edits: [edit(PG_INTERNALS, `else warnOfMissingMember('pg', "a subclass's super.query()")`, '')],
  },
  {
    name: 'an untested pg whose type parsers are unprotected without a warning',
    ...scenario(PG, 'untested-pg', 'parser'),
    check: 'missing-warning',
    edits: [edit(PG_INTERNALS, '!onRow && !onResult', 'false')],
  },
  {
    name: 'an untested mysql2 whose type parsers are unprotected without a warning',
    ...scenario(MARIADB, 'untested-mysql2', 'parser'),
    check: 'missing-warning',
    edits: [edit('src/databases/mysql/internals.ts', "'execute' in command", 'true')],
  },
  {
    name: 'an untested major version of MikroORM that is accepted',
    ...scenario(MIKRO_ORM, 'mikro-orm-setup', 'version'),
    check: 'wrong-answer',
    edits: [edit(MIKRO_ORM_INTERNALS, 'untested !== undefined', 'false')],
  },
  {
    name: 'an untested version of typeorm-transactional that is accepted',
    ...scenario(PG_TYPEORM, 'typeorm-setup', 'transactional'),
    check: 'wrong-answer',
    edits: [edit('src/integrations/typeorm/transactional-internals.ts', '!TESTED_VERSIONS.test(version)', 'false')],
  },
  {
    name: 'an untested TypeORM that is accepted although its query runners lack a member',
    ...scenario(PG_TYPEORM, 'typeorm-setup', 'runner'),
    check: 'wrong-answer',
    edits: ["'runner.manager.connection': 'object',", "'runner.isTransactionActive': 'boolean',"].map((member) =>
      edit('src/integrations/typeorm/internals.ts', member, ''),
    ),
  },
  {
    name: 'an untested Sequelize that is accepted although its instances lack a member',
    ...scenario(PG_SEQUELIZE, 'sequelize-setup', 'instance'),
    check: 'wrong-answer',
    edits: [edit(SEQUELIZE_INTERNALS, "'instance._changed': 'object',", '')],
  },
  {
    name: 'an untested Sequelize that is accepted although its transactions lack a member',
    ...scenario(PG_SEQUELIZE, 'sequelize-setup', 'transaction'),
    check: 'wrong-answer',
    edits: [edit(SEQUELIZE_INTERNALS, "'transaction.name': 'string',", '')],
  },
  {
    name: 'an untested MikroORM that is accepted although its entities lack a member',
    ...scenario(MIKRO_ORM, 'mikro-orm-setup', 'entity'),
    check: 'wrong-answer',
    edits: [edit(MIKRO_ORM_INTERNALS, 'prototype !== undefined', 'false')],
  },
  {
    name: 'an untested MikroORM that is accepted although it lacks getContext',
    ...scenario(MIKRO_ORM, 'mikro-orm-setup', 'context'),
    check: 'wrong-answer',
    edits: [edit(MIKRO_ORM_INTERNALS, "'em.getContext': 'function',", '')],
  },
  {
    name: 'an untested MikroORM that is accepted although its Knex client lacks a method',
    ...scenario(MIKRO_ORM, 'mikro-orm-setup', 'knex'),
    check: 'wrong-answer',
    edits: [edit('src/integrations/mikro-orm/connection.ts', "destroyRawConnection: 'function',", '')],
  },
  {
    name: 'an untested Mongoose that is accepted although its documents lack a member',
    ...scenario(MONGOOSE, 'mongoose-setup', 'document'),
    check: 'wrong-answer',
    edits: [edit(MONGOOSE_INTERNALS, 'missingMember(sample, DOCUMENT_SHAPE)', 'undefined')],
  },
]

const SQL_ORMS: readonly ProgramMutant[] = [
  {
    name: 'a findOrCreate() of Sequelize that waits for its own failed savepoint',
    ...scenario(PG_SEQUELIZE, 'sequelize-work', 'findOrCreate'),
    check: 'hang',
    edits: [edit(SEQUELIZE_INTERNALS, '  adaptFindOrCreate(library.Model)\n', '')],
  },
  {
    name: 'an instance of Sequelize that keeps the change of a failed nested method',
    ...scenario(PG_SEQUELIZE, 'sequelize-work', 'nested', 4),
    check: 'surviving-write',
    edits: [
      edit(RESTORER, '  changes(object: T): void {', '  changes(object: T, isSave = false): void {'),
      edit(RESTORER, 'this.changes(object)', 'this.changes(object, true)'),
      edit(RESTORER, 'this.#entries(object)) entry.isChanged', 'this.#entries(object, isSave)) entry.isChanged'),
      edit(RESTORER, '#entries(object: T)', '#entries(object: T, isSave = false)'),
      edit(RESTORER, 'tx.scope === undefined', 'tx.scope === undefined || !isSave'),
    ],
  },
  {
    name: 'an abort after a rollback that undoes only a finder of TypeORM',
    ...scenario(PG_TYPEORM, 'typeorm-work', 'finder', 4),
    check: 'needless-abort',
    edits: [edit(`${SQL}/text/sql-text.ts`, String.raw`(?<![(,=<>] *\()`, '')],
  },
  {
    name: 'parallel saves of TypeORM that are reported as a listener leak',
    ...scenario(PG_TYPEORM, 'typeorm-work', 'saves'),
    check: 'wrong-answer',
    edits: [edit(`${SQL}/ambient/connection-loans.ts`, 'client.getMaxListeners() > 0', 'false')],
  },
  {
    name: 'a pool of TypeORM that cannot be ended twice',
    ...scenario(PG_TYPEORM, 'typeorm-setup', 'shutdown'),
    check: 'needless-abort',
    edits: [edit(TYPEORM, 'permitRepeatedEnd(driver[key] as { end: Method })', '')],
  },
  {
    name: 'an abort after a return from the loop over a stream of Knex',
    ...scenario('mariadb/mysql2-callback/knex/deciding/on', 'knex-work', 'left-stream'),
    check: 'needless-abort',
    edits: [edit('src/client/active-transaction.ts', ' && !isOnlyStreaming(branch)', '')],
  },
  {
    name: 'a set-up hook that Kysely repeats after its transaction has committed',
    ...scenario('pg/kysely/deciding/on', 'kysely-work', 'onCreateConnection'),
    check: 'wrong-answer',
    edits: [
      edit(
        `${SQL}/ambient/borrowed-connection.ts`,
        "||= state === 'rolledBack'",
        "||= state === 'rolledBack' || this.tx.isStrict === true",
      ),
    ],
  },
  {
    name: "a wait for a nested transaction that the enlisted client's statements prolong",
    ...scenario(PG, 'lenient-polling', 'deadlock'),
    isStrict: false,
    check: 'hang',
    edits: [
      edit(QUEUE, "if (sender !== 'guest') this.#answered", 'this.#answered'),
      // Otherwise a hunt would take any wait for a hang.
      edit(QUEUE, 'NESTED_WAIT_MS = 5_000', 'NESTED_WAIT_MS = 500'),
    ],
  },
  {
    name: "a wait for the session that counts against Prisma's maxWait",
    ...scenario(PG_PRISMA, 'prisma-work', 'maxWait', 4),
    check: 'needless-abort',
    edits: [edit(PROTECT_PRISMA, 'liftMaxWait(engine)', '')],
  },
  {
    name: "a transaction that is not retried after Prisma's maxWait has run out",
    ...scenario(PG_PRISMA, 'lenient-prisma', 'maxWait'),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit(`${SQL}/retryable.ts`, "code === 'P2028'", 'false')],
  },
  {
    name: 'a client of Prisma that passes as protected because it shares an adapter',
    ...scenario(PG_PRISMA, 'prisma-setup', 'adapter'),
    check: 'surviving-write',
    edits: [edit(PROTECT_PRISMA, 'connections >= usersOf(factory).size', 'false')],
  },
  {
    name: 'a client of Prisma that passes as protected because it shares a mariadbPool()',
    ...scenario('mariadb/prisma/deciding/on', 'prisma-setup', 'pool'),
    check: 'surviving-write',
    edits: [
      edit(
        'src/integrations/prisma/mariadb-pool.ts',
        'await parameterTypesOf(pool))',
        '(types = await parameterTypesOf(pool)))',
      ),
    ],
  },
]

const DOCUMENTS: readonly ProgramMutant[] = [
  {
    name: 'a connection of Mongoose that is accepted while it is still opening',
    ...scenario(MONGOOSE, 'mongoose-setup', 'opening'),
    check: 'wrong-answer',
    edits: [edit('src/integrations/mongoose/mongoose.ts', ' || !own.db', '')],
  },
  {
    name: 'an unmarked change of a mixed path of Mongoose that a failed attempt leaves',
    ...scenario(MONGOOSE, 'mongoose-work', 'unmarked'),
    check: 'surviving-write',
    edits: [edit(MONGOOSE_INTERNALS, 'reads(topLevel, value as object)', 'reads(topLevel, {})')],
  },
  {
    name: 'an unmarked change that a failed attempt leaves without a warning',
    ...scenario(MONGOOSE, 'mongoose-work', 'unmarked'),
    isStrict: false,
    check: 'missing-warning',
    edits: [edit(RESTORER, 'else warnOnce(UNMARKED)', '')],
  },
  {
    name: 'a later save of an untracked document of Mongoose that stores an aborted change',
    ...scenario('mongodb/no-orm/off', 'mongoose-client', 'aborted'),
    check: 'surviving-write',
    edits: [
      edit(
        MONGOOSE_INTERNALS,
        'if (isTracked(document)) mongooseDocuments.willSave',
        'if (true) mongooseDocuments.willSave',
      ),
    ],
  },
  {
    name: 'an abort after parallel first operations of MongoDB',
    ...scenario(MONGODB, 'mongodb-work', 'parallel', 4),
    check: 'needless-abort',
    edits: [edit('src/databases/mongodb/mongodb.ts', 'await installGates(this.#client)', '')],
  },
]

const METHODS: readonly ProgramMutant[] = [
  {
    name: "a nested method whose end removes the savepoint of an ORM's transaction beside it",
    ...scenario('pg/knex/deciding/on', 'nested-method', 'beside', 4),
    check: 'needless-abort',
    edits: [edit(NESTED_SCOPES, 'database.scopes.get(scope)?.isOwned === true', 'true')],
  },
  {
    name: 'a nested method that loses its savepoint to parallel work, and does not say so',
    ...scenario(PG, 'nested-method', 'lost-savepoint'),
    check: 'wrong-answer',
    edits: [edit(NESTED_SCOPES, 'scope.sharedDatabase === undefined || mayRunAgain(cause)', 'true')],
  },
  {
    name: "an abort for a hook of a failed nested method beside an ORM's transaction",
    ...scenario(PG, 'nested-method', 'hook-inside', 4),
    check: 'needless-abort',
    edits: [edit('src/client/hooks.ts', 'isUndone(own.filter(({ hasContext }) => hasContext))', 'false')],
  },
  {
    name: "an abort for a hook of an ORM's transaction around a failed nested method",
    ...scenario(PG, 'nested-method', 'hook-around', 4),
    check: 'needless-abort',
    edits: [
      edit(BRANCH_WORK, '    if (isOfScope) return\n', ''),
      edit(
        BRANCH_WORK,
        'this.savepoint = nextSavepoint(this.savepoint, event, hasParallelWork)',
        'const next = nextSavepoint(this.savepoint, event, hasParallelWork); if (isOfScope) continue; this.savepoint = next',
      ),
    ],
  },
  {
    name: "an abort because a warning counts as the application's hook",
    ...scenario(PG, 'lenient-method', 'caught', 4),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit('src/client/propagation.ts', 'ambient.hooks?.afterCommit(', 'tx.afterCommit(')],
  },
  {
    name: 'a method that returns an Observable without a warning',
    ...scenario(PG, 'misused-method', 'observable'),
    isStrict: false,
    check: 'missing-warning',
    edits: [edit('src/client/lazy-work.ts', '!warned.has(result as object)', 'false')],
  },
  {
    name: 'a TypeError from a method of an object that NestJS did not create',
    ...scenario(PG, 'misused-method', 'uninjected'),
    check: 'crash',
    edits: [edit('src/integrations/nestjs/global-transaction.ts', 'this[CONCORDAT]?.', 'this[CONCORDAT].')],
  },
]

export const LIBRARY_MUTANTS: readonly ProgramMutant[] = [...UNTESTED, ...SQL_ORMS, ...DOCUMENTS, ...METHODS]

/** Only the drivers 6.0 to 6.3 send commands from a callback of their pool. */
export const MONGODB_6_MUTANT: ProgramMutant = {
  name: "a refusal of a waiting operation that is thrown in the pool of MongoDB's driver",
  ...scenario(MONGODB, 'mongodb-work', 'waiting'),
  // These drivers are too old for `strict`.
  isStrict: false,
  check: 'crash',
  edits: [edit('src/databases/mongodb/internals.ts', 'session: withoutThrowing(session)', 'session')],
}
