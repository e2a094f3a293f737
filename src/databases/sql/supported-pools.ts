import { DriverMissingError } from './errors.ts'

type Database = 'postgres' | 'mysql'

/** Something that is mistaken for a pool. No package is imported, so each is recognized by its members. */
interface Kind {
  readonly name: string
  readonly members: readonly string[]
  readonly lacks?: string
  /** The database for which it is a supported pool. */
  readonly serves?: Database
  readonly advice?: string
}

const NEEDED: Readonly<Record<Database, string>> = {
  postgres: 'a pg Pool (new pg.Pool()), the sql function of postgres.js 4, or a Sequelize 6 instance',
  mysql: 'a mysql2 pool (mysql2.createPool(), also for MariaDB), or a Sequelize 6 instance',
}

const ORM = "Wrap the driver's pool, and give the ORM the result's .pool: see examples/orm."

/** The first match counts. */
const KINDS: readonly Kind[] = [
  { name: 'a promise', members: ['then'], lacks: 'queryBuilder', advice: 'An await may be missing.' },
  { name: 'a Sequelize instance', members: ['getQueryInterface', 'authenticate'], advice: 'Here, pass a pool.' },
  { name: 'a Knex instance', members: ['queryBuilder', 'raw', 'client'], advice: ORM },
  { name: 'a Kysely instance', members: ['selectFrom', 'getExecutor'], advice: ORM },
  { name: 'a Drizzle database', members: ['select', '$with'], advice: ORM },
  { name: 'a TypeORM DataSource', members: ['createQueryRunner', 'getRepository'], advice: ORM },
  { name: 'a MikroORM instance', members: ['em', 'getMetadata'], advice: ORM },
  { name: 'a Prisma client', members: ['$queryRawUnsafe'], advice: ORM },
  { name: 'a pg-promise database', members: ['$pool', 'oneOrNone'] },
  { name: 'a Slonik pool', members: ['maybeOneFirst'] },
  { name: 'a PGlite database', members: ['dumpDataDir'] },
  { name: 'a pg Client, which is one connection', members: ['escapeLiteral', 'connect'] },
  { name: 'a pg Pool', members: ['connect', 'idleCount'], serves: 'postgres' },
  // Recognized by its members, so that a bundled one is refused too. Its pool loses connections and reservations.
  {
    name: 'the sql function of postgres.js 3 or earlier',
    members: ['unsafe', 'options', 'end'],
    lacks: 'stats',
    advice: 'Run "npm install postgres@4".',
  },
  { name: 'a postgres.js function', members: ['unsafe', 'reserve'], serves: 'postgres' },
  { name: 'a postgres.js function without reserve(): a session or a transaction', members: ['unsafe'] },
  { name: 'a pool of the package mariadb', members: ['getConnection', 'taskQueueSize'] },
  { name: 'a PoolCluster, whose connections lead to several servers', members: ['getConnection', 'add', 'of'] },
  {
    name: 'a pool of the package mysql',
    members: ['getConnection', 'acquireConnection', 'escapeId'],
    lacks: 'execute',
  },
  { name: 'a mysql2 pool', members: ['getConnection'], serves: 'mysql' },
  { name: 'one connection to MySQL or MariaDB', members: ['beginTransaction'] },
]

/**
 * Accepts the supported pools, and unknown ones of their shape.
 * @throws DriverMissingError that names what `given` is
 */
export function assertPool(database: Database, given: unknown): void {
  const has = (member: string): boolean => (given as Record<string, unknown> | undefined)?.[member] !== undefined
  const kind = KINDS.find(({ members, lacks }) => members.every(has) && (lacks === undefined || !has(lacks)))
  if (kind === undefined ? database === 'postgres' && (has('connect') || has('reserve')) : kind.serves === database)
    return
  if (kind !== undefined) throw unsupportedPool(database, kind.name, kind.advice)
  // A URL may contain a password, so the message does not repeat it.
  if (typeof given === 'string') throw unsupportedPool(database, 'a string', `For a URL, use ${database}FromUrl().`)
  throw unsupportedPool(database, Object(given) === given ? 'something else' : String(given))
}

export function unsupportedPool(database: Database, got: string, advice?: string): DriverMissingError {
  return new DriverMissingError(`${database}() needs ${NEEDED[database]}, but got ${got}.${advice ? ` ${advice}` : ''}`)
}

/**
 * The option `Client` of a `pg` pool that connects to another database than its URL names. `pg` prefers the URL to the option `database`,
 * and does not decode `?` or `#` in its path, so a URL can't carry every name.
 */
export function pgClientIn<Client>(Client: Client, database: string | undefined): Client {
  if (database === undefined) return Client
  const Base = Client as new (options: unknown) => { database: string; connectionParameters: { database: string } }
  return class extends Base {
    constructor(options: unknown) {
      super(options)
      this.database = database!
      this.connectionParameters.database = database!
    }
  } as Client
}
