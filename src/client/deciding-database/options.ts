import { type ClusterId, InvalidOptionsError, option } from '../../base/index.ts'
import { type AnyResource, tableOptions } from '../../databases/sql/index.ts'
import { COMMON_OPTIONS, type CommonOptions, type Settings } from '../options.ts'

/** The cluster id in the gids of this mode. All applications share it: claims tell their transactions apart. */
export const DECIDING_CLUSTER = 'decide-in' as ClusterId

export const DEFAULT_DECISION_TABLE = 'concordat_decision'

/** Options of a `Concordat` that keeps its decisions in one of the application's databases. */
export interface DecidingDatabaseOptions extends CommonOptions {
  /** The deciding database. It commits its share of a transaction together with the decision, so it needs no PREPARE. */
  readonly decideIn: AnyResource<unknown>
  /**
   * All databases that transactions use, with or without `decideIn`. A name must mean the same database in every replica. With no
   * database besides `decideIn`, no decision tables are needed.
   */
  readonly resources?: readonly AnyResource<unknown>[]
  /** Whether to create missing tables for decisions and keys. Otherwise run `concordat.schema` in a migration. Default false. */
  readonly create?: boolean
  /** The name of the decision table, with or without a schema. Two more begin with it. Default `concordat_decision`. */
  readonly table?: string
  /** How long `outcome()` can tell that a transaction was committed, from 1,000 ms. Default 3,600,000, an hour. */
  readonly keepMs?: number
  /**
   * Promises that a failover of `decideIn` never loses a commit. Then recovery continues after one. Otherwise the transactions that
   * were in doubt and have no decision wait for an operator. Default false.
   */
  readonly synchronousFailover?: boolean
}

export interface DecidingSettings {
  readonly decideIn: AnyResource<unknown>
  /** Begins with `decideIn`. */
  readonly resources: readonly AnyResource<unknown>[]
  readonly create: boolean
  readonly table: string
  readonly keepMs: number
  readonly synchronousFailover: boolean
}

const DATABASE = 'a database, as postgres(), mysql() or mongodb() returns it'
const database = option.methods<AnyResource<unknown>>(DATABASE, ['begin'])

const check = option.object({
  ...COMMON_OPTIONS,
  ...tableOptions(DEFAULT_DECISION_TABLE),
  decideIn: option.methods<AnyResource<unknown>>(DATABASE, ['begin', 'decisionStore']),
  resources: option.withDefault(option.rule<readonly unknown[]>('an array of databases', Array.isArray), []),
  keepMs: option.withDefault(option.milliseconds(1_000, 365 * 86_400_000), 3_600_000),
  synchronousFailover: option.withDefault(option.flag, false),
} satisfies option.ChecksOf<DecidingDatabaseOptions>)

/** @throws InvalidOptionsError */
export function checkDeciding(options: DecidingDatabaseOptions): {
  readonly settings: Settings
  readonly deciding: DecidingSettings
} {
  if ('coordinators' in options) {
    const { coordinators } = options
    throw new InvalidOptionsError('coordinators', 'left out, because decideIn replaces the coordinators', coordinators)
  }
  const { decideIn, resources: given, create, table, keepMs, synchronousFailover, ...settings } = check(options)
  const resources = [...new Set([decideIn, ...given.map((each, index) => database(each, `resources[${index}]`))])]
  const names = resources.map(({ name }) => name)
  if (new Set(names).size < names.length)
    throw new InvalidOptionsError('resources', 'databases with different names', names)
  return { settings, deciding: { decideIn, resources, create, table, keepMs, synchronousFailover } }
}
