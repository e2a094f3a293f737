import postgresJs from 'postgres'
import type { Driver, PoolSettings } from './servers.support.ts'

export interface HostileSetting extends PoolSettings {
  readonly name: string
  readonly drivers: readonly Driver[]
  /** Whether `npm test` tries it. The others are slow tests. */
  readonly isQuick?: boolean
  /** Runs first in each transaction of the application. `other` is a schema that has all tables too. */
  readonly inTransaction?: (other: string) => string
}

const MYSQL = ['MariaDB', 'MySQL'] as const
const POSTGRES = ['pg', 'postgres.js'] as const

function session(assignment: string, drivers: readonly Driver[] = MYSQL): HostileSetting {
  return { name: assignment, drivers, onConnect: `SET SESSION ${assignment}` }
}

function option(options: object, drivers: readonly Driver[] = MYSQL): HostileSetting {
  const name = Object.entries(options).map(([key, value]) =>
    typeof value === 'function' ? key : `${key}: ${JSON.stringify(value)}`,
  )
  return { name: name.join(', '), drivers, options }
}

const shout = (value: unknown): unknown => (typeof value === 'string' ? value.toUpperCase() : value)
const garble = (): string => 'garbled'
/** The function from mysql2's documentation. It leaves `?` alone. */
const queryFormat = (sql: string, values?: object): string =>
  sql.replace(/:(\w+)/g, (text, key) => (values !== undefined && Object.hasOwn(values, key) ? 'NULL' : text))

export const HOSTILE_SETTINGS: readonly HostileSetting[] = [
  {
    name: 'many settings at once',
    drivers: MYSQL,
    isQuick: true,
    options: { charset: 'latin1', nestTables: true, typeCast: garble, flags: ['-FOUND_ROWS'], queryFormat },
    onConnect:
      "SET SESSION sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', autocommit = 0, sql_select_limit = 1, sql_safe_updates = 1",
    inTransaction: (other) => `USE ${other}`,
  },
  {
    name: 'many settings at once',
    drivers: ['pg'],
    isQuick: true,
    options: { types: { getTypeParser: () => garble } },
    onConnect: "SET default_transaction_isolation = 'serializable'",
    inTransaction: (other) => `SET LOCAL search_path TO ${other}; SET LOCAL client_encoding TO LATIN1`,
  },
  { ...option({ transform: { ...postgresJs.camel, value: shout } }, ['postgres.js']), isQuick: true },

  { name: 'the usual settings', drivers: [...MYSQL, ...POSTGRES] },
  { name: 'USE', drivers: MYSQL, inTransaction: (other) => `USE ${other}` },
  { name: 'SET NAMES in the transaction', drivers: MYSQL, inTransaction: () => 'SET NAMES latin1' },
  { name: 'SET NAMES on connect', drivers: MYSQL, onConnect: 'SET NAMES utf8mb3' },
  session("sql_mode = 'NO_BACKSLASH_ESCAPES'"),
  session("sql_mode = 'ANSI,ANSI_QUOTES,ONLY_FULL_GROUP_BY,HIGH_NOT_PRECEDENCE'"),
  session("sql_mode = 'TRADITIONAL,NO_AUTO_VALUE_ON_ZERO,NO_UNSIGNED_SUBTRACTION'"),
  session("sql_mode = ''"),
  session("sql_mode = 'EMPTY_STRING_IS_NULL,SIMULTANEOUS_ASSIGNMENT'", ['MariaDB']),
  session("sql_mode = 'ORACLE'", ['MariaDB']),
  session('sql_safe_updates = 1'),
  session('sql_select_limit = 1'),
  session('autocommit = 0'),
  session("time_zone = '+09:00'"),
  session('TRANSACTION ISOLATION LEVEL READ UNCOMMITTED'),
  session('TRANSACTION ISOLATION LEVEL READ COMMITTED'),
  session('TRANSACTION ISOLATION LEVEL SERIALIZABLE'),
  option({ charset: 'utf8' }),
  option({ charset: 'latin1' }),
  option({ charset: 'binary' }),
  option({ typeCast: false }),
  option({ typeCast: garble }),
  option({ nestTables: '_' }),
  option({ namedPlaceholders: true, multipleStatements: true }),
  option({ queryFormat }),
  option({ supportBigNumbers: true, bigNumberStrings: true, decimalNumbers: true }),
  option({ flags: ['-FOUND_ROWS'] }),

  { name: 'SET LOCAL search_path', drivers: POSTGRES, inTransaction: (other) => `SET LOCAL search_path TO ${other}` },
  { name: 'SET LOCAL client_encoding', drivers: POSTGRES, inTransaction: () => 'SET LOCAL client_encoding TO LATIN1' },
  session("client_encoding = 'WIN1252'", ['pg']),
  session("default_transaction_isolation = 'serializable'", ['pg']),
  session("default_transaction_isolation = 'repeatable read'", ['pg']),
  session('standard_conforming_strings = off', ['pg']),
  option({ types: { getTypeParser: () => garble } }, ['pg']),
  option({ connection: { client_encoding: 'LATIN1' } }, ['postgres.js']),
  option({ types: { text: { to: 25, from: [20, 21, 23, 25], serialize: String, parse: garble } } }, ['postgres.js']),
  { name: 'transform.row', drivers: ['postgres.js'], options: { transform: { row: structuredClone } } },
]
