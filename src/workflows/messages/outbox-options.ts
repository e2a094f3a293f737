import { consoleLogger, type Logger, option } from '../../base/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { databaseOption, refuse, tableOptions } from '../../databases/sql/index.ts'
import type { Publish } from './publishing/delivery.ts'

export interface OutboxOptions {
  /** The database that stores messages until they are published, as returned by `postgres()` or `mysql()`. */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly database: Resource<any>
  /** Delivers messages to your broker. Required in processes that call `start()`. */
  readonly publish?: Publish
  /**
   * The application that owns the outbox. Up to 30 lowercase letters, digits, `_` and `-`. The first outbox that
   * starts on a set of tables owns them. If an outbox was in use without a name, keep its tables:
   * `{ name: 'shop', table: 'concordat_outbox' }`.
   */
  readonly name: string
  /**
   * The other databases of your transactions. Needed only where the coordinators can't determine whether these have
   * committed: for messages stored by 0.3.0, and if processes with separate logs or deciding databases share the
   * outbox. Such messages are held back until this is set, if only to an empty list.
   */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly waitFor?: readonly Resource<any>[]
  /** Create missing tables. Default false: create them in a migration (see `schema`). */
  readonly create?: boolean
  /**
   * The name of the main table, optionally schema-qualified. It is the prefix of the other tables' names. Default
   * `concordat_<name>_outbox`.
   */
  readonly table?: string
  /** Receives failures that are retried. Default: warnings on stderr. */
  readonly logger?: Logger
}

export const DEFAULT_OUTBOX_TABLE = 'concordat_outbox'

const checks = {
  database: databaseOption,
  publish: option.optional(option.callback<Publish>()),
  name: option.optional(
    option.text('at most 30 lowercase letters, digits, _ and -', (name) => /^[a-z0-9_-]{1,30}$/.test(name)),
  ),
  waitFor: option.optional(
    option.rule<readonly Resource<unknown>[]>(
      'a list of databases, as postgres() or mysql() returns them',
      (list) => Array.isArray(list) && list.every((each) => each?.inDoubt !== undefined),
    ),
  ),
  ...tableOptions(DEFAULT_OUTBOX_TABLE),
  logger: option.logger(consoleLogger),
} satisfies option.ChecksOf<OutboxOptions>

export type OutboxSettings = option.Checked<typeof checks> & {
  readonly name: string
  /** Whether `table` was derived from `name`. */
  readonly isTableNamed: boolean
}

/** @throws InvalidOptionsError, UnsafeCallError */
export function checkOutboxOptions(options: OutboxOptions): OutboxSettings {
  const checked = option.object(checks)(options)
  const { name } = checked
  if (name === undefined) {
    throw refuse(
      "an outbox without the option name would also publish another application's messages in the same database. " +
        `Give it a name. If it is already in use, keep its tables: { name: 'shop', table: '${checked.table}' }`,
    )
  }
  if (options.table !== undefined) return { ...checked, name, isTableNamed: false }
  return { ...checked, name, table: `concordat_${name.replaceAll('-', '_')}_outbox`, isTableNamed: true }
}
