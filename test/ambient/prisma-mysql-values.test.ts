// @module-tag search
// @module-tag slow
import { PrismaMariaDb } from '@prisma/adapter-mariadb'
import mysql2 from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, onTestFinished } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { testEach } from '../../lab/support/base/tags.ts'
import { prismaClass } from '../../lab/support/prisma-client.ts'
import { Prng } from '../../src/base/prng.ts'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { mariadbPool, protectPrisma } from '../../src/exports/prisma.ts'

type Client = InstanceType<ReturnType<typeof prismaClass>>
type Draw = (random: Prng) => unknown

const oneOf =
  (...values: unknown[]): Draw =>
  (random) =>
    random.pick(values)
const digits = (random: Prng, count: number): string => Array.from({ length: count }, () => random.below(10)).join('')
const text: Draw = (random) =>
  Array.from({ length: random.below(6) }, () => random.pick([...'a?\'"\\\0\n%é漢😀 :'])).join('')
const bytes = (random: Prng, length = random.below(9)): Uint8Array =>
  Uint8Array.from({ length }, () => random.below(256))
const bigint: Draw = (random) =>
  random.pick([
    0n,
    2n ** 53n + 1n,
    2n ** 63n - 1n,
    -(2n ** 63n),
    BigInt(digits(random, 18)),
    -BigInt(digits(random, 17)),
  ])
const decimal: Draw = (random) =>
  `${random.pick(['', '-'])}${digits(random, random.between(1, 30))}.${digits(random, 20)}`
/** The second and the third are local times that do not exist, or exist twice, in the process's time zone. */
const date: Draw = (random) =>
  new Date(
    random.pick([
      random.between(1, 2_000_000_000) * 1000 + random.pick([0, 7, 120, 999]),
      Date.UTC(2024, 2, 10, 2, 30),
      Date.UTC(2024, 10, 3, 1, 30),
      Date.UTC(2024, 0, 1),
    ]),
  )
const json: Draw = (random) =>
  random.pick([{ a: [1.5, null, text(random)] }, [], text(random), '{"a":1}', 2 ** 53, 0, false, { é: {} }])

/** Each column's type in Prisma and in SQL, and its values. */
const COLUMNS: Readonly<Record<string, readonly [prisma: string, sql: string, draw: Draw]>> = {
  whole: ['Int?', 'int', oneOf(0, -1, 2 ** 31 - 1, -(2 ** 31), 77)],
  natural: ['Int? @db.UnsignedInt', 'int unsigned', oneOf(0, 2 ** 31, 2 ** 32 - 1)],
  tiny: ['Int? @db.TinyInt', 'tinyint', oneOf(-128, 1, 127)],
  medium: ['Int? @db.MediumInt', 'mediumint', oneOf(-8_388_608, 5)],
  year: ['Int? @db.Year', 'year', oneOf(1901, 2155)],
  big: ['BigInt?', 'bigint', bigint],
  huge: ['BigInt? @db.UnsignedBigInt', 'bigint unsigned', oneOf(1n, 2n ** 53n + 1n, 2n ** 63n - 1n)],
  money: ['Decimal? @db.Decimal(60, 20)', 'decimal(60, 20)', decimal],
  single: ['Float? @db.Float', 'float', oneOf(0.1, -3, 1e30)],
  precise: ['Float?', 'double', oneOf(0.1, 3, -1e300, 5e-324, 2 ** 40)],
  flag: ['Boolean?', 'boolean', oneOf(true, false)],
  bit: ['Boolean? @db.Bit(1)', 'bit(1)', oneOf(true, false)],
  bits: ['Bytes? @db.Bit(16)', 'bit(16)', (random) => bytes(random, 2)],
  name: ['String? @db.VarChar(8)', 'varchar(8)', text],
  exact: ['String? @db.Text', 'text collate utf8mb4_bin', text],
  data: ['Bytes?', 'longblob', bytes],
  code: ['Bytes? @db.VarBinary(8)', 'varbinary(8)', bytes],
  moment: ['DateTime?', 'datetime(3)', date],
  second: ['DateTime? @db.DateTime(0)', 'datetime', date],
  stamp: ['DateTime? @db.Timestamp(6)', 'timestamp(6) null', date],
  day: ['DateTime? @db.Date', 'date', date],
  time: ['DateTime? @db.Time(3)', 'time(3)', date],
  document: ['Json?', 'json', json],
  color: ['Color?', "enum('red', 'green')", oneOf('red', 'green')],
}
const NAMES = Object.keys(COLUMNS)

const PrismaClient = prismaClass(
  'mysql',
  `enum Color {\n red\n green\n}
  model Item {\n id BigInt @id @default(autoincrement())\n parent BigInt?\n needed Int @default(1)
    ${NAMES.map((name) => `${name} ${COLUMNS[name]![0]}`).join('\n')}\n @@map("items")\n}`,
)
const TABLE = `create table items (id bigint primary key auto_increment, parent bigint, needed int not null default 1,
  ${NAMES.map((name) => `\`${name}\` ${COLUMNS[name]![1]}`).join(', ')}, foreign key (parent) references items (id))
  auto_increment = 9007199254740993 charset utf8mb4`

/** Every option with which an application's pool could change a value. */
const UNUSUAL = {
  timezone: '-07:00',
  decimalNumbers: true,
  nestTables: true,
  namedPlaceholders: true,
  typeCast: () => 'wrong',
}

/** Calls that use one generated row. */
function callsOf(random: Prng): ((db: Client) => Promise<unknown>)[] {
  const draw = (name: string): unknown => COLUMNS[name]![2](random)
  const data = Object.fromEntries(NAMES.filter(() => random.chance(0.85)).map((name) => [name, draw(name)]))
  const name = random.pick(NAMES.filter((each) => each !== 'document'))
  const value = draw(random.pick(NAMES))
  const [step, take] = [BigInt(random.between(1, 9)), random.between(1, 3)]
  const newest = { orderBy: { id: 'desc' }, take }
  return [
    (db) => db.item.create({ data }),
    (db) => db.item.findMany({ where: { [name]: data[name] ?? null }, ...newest }),
    (db) => db.item.updateMany({ where: { big: { lt: 2n ** 62n, gt: 0n } }, data: { big: { increment: step } } }),
    (db) => db.item.aggregate({ _sum: { money: true, whole: true }, _max: { big: true, moment: true }, _count: true }),
    (db) => db.$queryRaw`select * from items order by id desc limit ${take}`,
    (db) => db.$queryRaw`select ${value} as value, ${step} + ${2n ** 60n} as sum, ${take} / 3 as part, null as nothing`,
    (db) => db.$executeRawUnsafe(`update items set \`${name}\` = ? order by id desc limit 1`, value),
  ]
}

const FAILING: readonly ((db: Client) => Promise<unknown>)[] = [
  (db) => db.item.createMany({ data: [{ id: 1 }, { id: 1 }] }),
  (db) => db.item.create({ data: { parent: 404 } }),
  (db) => db.item.create({ data: { name: 'far too long' } }),
  (db) => db.item.create({ data: { tiny: 300 } }),
  (db) => db.item.update({ where: { id: 404 }, data: { tiny: 1 } }),
  (db) => db.$executeRaw`insert into items (needed) values (null)`,
  (db) => db.$queryRaw`select missing from items`,
  (db) => db.$queryRaw`selec 1`,
]

const outcomeOf = (call: Promise<unknown>): Promise<{ value?: unknown; code?: unknown; cause?: unknown }> =>
  call.then(
    (value) => ({ value }),
    ({ name, code, meta }) => {
      const { kind, originalCode } = meta?.driverAdapterError?.cause ?? {}
      return { code: code ?? name, cause: [kind, originalCode] }
    },
  )

/**
 * The adapter recognizes MariaDB's JSON columns by a property that version 3.5 of its driver has dropped, so its raw queries return them
 * unparsed. `mariadbPool()` supplies the property, and this does the same for the plain adapter.
 */
async function restoreJsonColumns(address: object): Promise<void> {
  // The adapter may have its own copy of the driver.
  const pool = (await new PrismaMariaDb(address).connect()).underlyingDriver()
  const { meta } = await pool.query('select 1').finally(() => pool.end())
  const column = Object.getPrototypeOf(meta[0])
  Object.defineProperty(column, 'dataTypeFormat', {
    configurable: true,
    get() {
      return this.isDataTypeFormatJson() ? 'json' : undefined
    },
  })
  onTestFinished(() => void Reflect.deleteProperty(column, 'dataTypeFormat'))
}

describe.each(['mariadb', 'mysql'] as const)('Prisma on %s', (kind) => {
  describe('through mariadbPool()', { tags: [kind] }, () => {
    const servers = new LocalServers()
    const zone = process.env.TZ
    let admin: mysql2.Connection
    let address: { host: string; port: number; user: string; password: string }
    beforeAll(async () => {
      process.env.TZ = 'America/New_York'
      const options = { settings: { default_time_zone: '+05:30' } }
      const url = new URL(
        (await (kind === 'mysql' ? servers.startMysql(options) : servers.startMariadb(options))).url(),
      )
      address = { host: url.hostname, port: Number(url.port), user: url.username, password: url.password }
      admin = await mysql2.createConnection({ ...address, multipleStatements: true })
    })
    afterAll(async () => {
      if (zone === undefined) delete process.env.TZ
      else process.env.TZ = zone
      await admin?.end()
      await servers.close()
    })

    // The options concern the driver, so CI tries them on one server.
    testEach(Object.entries({ default: {}, unusual: UNUSUAL }), ([label]) =>
      kind === 'mysql' && label === 'unusual' ? ['long'] : [],
    )('returns the values and errors of the plain adapter, with %s options of the pool', async ([label, options]) => {
      const [own, wrapped] = [`own_${label}`, `wrapped_${label}`]
      for (const name of [own, wrapped]) await admin.query(`create database ${name}; use ${name}; ${TABLE}`)
      await restoreJsonColumns(address)
      const pool = mysql2.createPool({ ...address, ...options, database: wrapped })
      const hotels = mysql(pool, { name: 'hotels' })
      const concordat = new Concordat({ decideIn: hotels, resources: [hotels], create: true })
      const plain = new PrismaClient({ adapter: new PrismaMariaDb({ ...address, database: own }) })
      const ours = protectPrisma(new PrismaClient({ adapter: new PrismaMariaDb(mariadbPool(hotels)) }))
      const random = new Prng(SEED + label.length)
      const compare = async (call: (db: Client) => Promise<unknown>): Promise<boolean> => {
        const expected = await outcomeOf(call(plain))
        const found = await outcomeOf(random.chance(0.5) ? call(ours) : concordat.transaction(() => call(ours)))
        expect(found, String(call)).toEqual(expected)
        return 'value' in expected
      }
      try {
        const succeeded: boolean[] = []
        for (let row = 0; row < amount(12, 60); row++)
          for (const call of callsOf(random)) succeeded.push(await compare(call))
        expect(succeeded.filter(Boolean).length).toBeGreaterThan(0.7 * succeeded.length)
        for (const call of FAILING) expect(await compare(call)).toBe(false)
        const stored = async (name: string) =>
          (await admin.query({ sql: `select * from ${name}.items order by id`, typeCast: false }))[0]
        expect(await stored(wrapped)).toEqual(await stored(own))
        // Closing a statement has no reply, so the last ones may still be open.
        await plain.$disconnect()
        const [[open]] = await pool.query<mysql2.RowDataPacket[]>({
          sql: "show global status like 'Prepared_stmt_count'",
          nestTables: false,
          typeCast: (field) => field.string(),
        })
        expect(Number(open!.Value)).toBeLessThan(5)
      } finally {
        await Promise.all([plain.$disconnect(), ours.$disconnect(), concordat.close()])
        await pool.end()
      }
    })
  })
})
