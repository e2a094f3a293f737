import { InvalidOptionsError, option } from '../../../base/index.ts'
import type { AnyResource, Resource } from '../resource.ts'

const TABLE = /^(?:[a-z_]\w{0,62}\.)?[a-z_]\w{0,47}$/i

const database = option.methods<AnyResource<unknown>>('a database, as postgres() or mysql() returns it', ['begin'])

export const databaseOption: option.Check<Resource<unknown>> = (value, key) => {
  const { kind } = database(value, key)
  if (kind !== 'mongodb') return value as Resource<unknown>
  const expected =
    'a SQL database, as postgres() or mysql() returns it (it can share transactions with a deciding MongoDB)'
  throw new InvalidOptionsError(key, expected, kind)
}

/** The options of sagas, outbox and inbox that say which tables they use. */
export function tableOptions(usual: string): {
  readonly create: option.Check<boolean>
  readonly table: option.Check<string>
} {
  const expected = 'at most 48 letters, digits and _, with or without a schema before a dot'
  return {
    create: Boolean,
    table: option.withDefault(
      option.text(expected, (name) => TABLE.test(name)),
      usual,
    ),
  }
}
