import { readFileSync } from 'node:fs'
import { ISOLATION_LEVELS, type IsolationLevel } from '../../src/databases/sql/index.ts'
import type { Product } from './database.support.ts'

// What docs/concepts/isolation.md claims.

const PAGE = readFileSync(new URL('../../docs/concepts/isolation.md', import.meta.url), 'utf8')

export type Pair = readonly [Product, Product]

const PAIRS: Readonly<Record<string, readonly Pair[]>> = {
  'both PostgreSQL': [['PostgreSQL', 'PostgreSQL']],
  'both MariaDB or MySQL': [
    ['MariaDB', 'MariaDB'],
    ['MySQL', 'MySQL'],
    ['MariaDB', 'MySQL'],
  ],
  'PostgreSQL with MariaDB or MySQL': [
    ['PostgreSQL', 'MariaDB'],
    ['PostgreSQL', 'MySQL'],
  ],
}
export const ALL_PAIRS = Object.values(PAIRS).flat()

/** A cell of the table, for one pair of databases and one level. */
export interface Claim {
  readonly pair: Pair
  readonly level: IsolationLevel
  readonly isGuarded: boolean
  readonly anomaly: string
  readonly canOccur: boolean
}

export function claims(): readonly Claim[] {
  const table = /^\| databases \| level \|.*(?:\n\|.*)+/m.exec(PAGE)![0]
  const [head = [], , ...rows] = table.split('\n').map((line) => line.slice(2, -2).split(' | '))
  return rows.flatMap(([databases = '', levels = '', ...cells]) => {
    const isGuarded = databases.startsWith('any two, with [guard rows]')
    const named = ISOLATION_LEVELS.filter((level) => levels === 'any' || levels.includes(`\`${level}\``))
    const answers = cells.map((cell, index) => ({ anomaly: head[index + 2]!, canOccur: isYes(cell) }))
    return (isGuarded ? ALL_PAIRS : PAIRS[databases]!).flatMap((pair) =>
      named.flatMap((level) => answers.map((answer) => ({ pair, level, isGuarded, ...answer }))),
    )
  })
}

function isYes(cell: string): boolean {
  if (cell !== 'yes' && cell !== 'no') throw new Error(`a cell of the table says "${cell}"`)
  return cell === 'yes'
}

export const CREATE_GUARDS = /^create table guards .*/m.exec(PAGE)![0]

/** The recipe's statement for this product. */
export function guardStatement(product: Product): string {
  const database = product === 'PostgreSQL' ? 'flights' : 'hotels'
  const statement = new RegExp(`${database}\\.query\\('(insert into guards .*)', \\[name\\]\\)`).exec(PAGE)![1]!
  return statement.replace(/\$1|\?/, "'guest:Ann'")
}
