export type SqlServer = 'postgres' | 'mariadb' | 'mysql'
export type Server = SqlServer | 'mongodb'
/** `mongoose-driver` is Mongoose's own copy of `mongodb`, the only one whose clients it accepts. */
export type DriverName = 'pg' | 'postgres-js' | 'mysql2-promise' | 'mysql2-callback' | 'mongodb' | 'mongoose-driver'
export type OrmName =
  'no-orm' | 'drizzle' | 'kysely' | 'knex' | 'typeorm' | 'mikro-orm' | 'sequelize' | 'prisma' | 'mongoose'

const MODES = ['deciding', 'embedded', 'fleet'] as const

/** Everything between a program and its rows, except for Concordat. */
export interface Stack {
  readonly server: Server
  readonly driver: DriverName
  readonly orm: OrmName
}

/** One combination of the matrix. */
export interface Cell extends Stack {
  readonly mode: (typeof MODES)[number]
  readonly internals: 'on' | 'off'
}

/** The methods of `Joining`. */
export const FRAMEWORKS = ['node', 'express', 'fastify', 'hono', 'fetch', 'run'] as const
export type Framework = (typeof FRAMEWORKS)[number]

/** A combination for programs with services that join. Most of their calls use this framework. */
export interface ServiceCell {
  readonly server: SqlServer
  readonly framework: Framework
  readonly mode: 'fleet' | 'deciding'
}

export type AnyCell = Cell | ServiceCell

/** Whether the application has a driver's pool besides the wrapped one. These ORMs keep their connections themselves. */
export function hasOriginalPool(orm: OrmName): boolean {
  return orm !== 'sequelize' && orm !== 'mikro-orm'
}

function stacks(servers: readonly Server[], driver: DriverName, orms: readonly OrmName[]): Stack[] {
  return servers.flatMap((server) => ['no-orm' as const, ...orms].map((orm) => ({ server, driver, orm })))
}

export const STACKS: readonly Stack[] = [
  ...stacks(['postgres'], 'pg', ['drizzle', 'kysely', 'knex', 'typeorm', 'mikro-orm', 'sequelize', 'prisma']),
  ...stacks(['postgres'], 'postgres-js', ['drizzle']),
  ...stacks(['mariadb', 'mysql'], 'mysql2-promise', ['drizzle', 'prisma']),
  ...stacks(['mariadb', 'mysql'], 'mysql2-callback', ['kysely', 'knex', 'typeorm', 'mikro-orm', 'sequelize']),
  ...stacks(['mongodb'], 'mongodb', []),
  ...stacks(['mongodb'], 'mongoose-driver', ['mongoose']),
]

export function cellsOf(stack: Stack): Cell[] {
  const modes = stack.server === 'mongodb' ? (['deciding'] as const) : MODES
  return modes.flatMap((mode) => (['on', 'off'] as const).map((internals) => ({ ...stack, mode, internals })))
}

export const SERVICE_CELLS: readonly ServiceCell[] = (['postgres', 'mariadb', 'mysql'] as const).flatMap((server) =>
  (['fleet', 'deciding'] as const).flatMap((mode) => FRAMEWORKS.map((framework) => ({ server, framework, mode }))),
)

export function cellName(cell: AnyCell): string {
  if ('framework' in cell) return [cell.server, 'joined', cell.framework, cell.mode].join('/')
  return [cell.server, cell.driver, cell.orm, cell.mode, cell.internals].join('/')
}

/** The cells whose names have all parts of `filter`, such as `pg/knex,kysely/off`. A comma separates alternatives. */
export function allCellsMatching(filter: string): AnyCell[] {
  const parts = filter.split('/').filter((part) => part !== '')
  return [...STACKS.flatMap(cellsOf), ...SERVICE_CELLS].filter((cell) => {
    const words = cellName(cell).split('/')
    return parts.every((part) => part.split(',').some((word) => words.includes(word)))
  })
}

/** The same without the cells with services. */
export function cellsMatching(filter: string): Cell[] {
  return allCellsMatching(filter).filter((cell) => 'driver' in cell)
}
