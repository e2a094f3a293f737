import { systemClock } from '../../../base/index.ts'
import { DriverMissingError, detached, trackerOf, unsupportedPool } from '../../sql/index.ts'
import type { PostgresDriver } from '../driver.ts'
import { assertNoPoolTransaction } from './abandoned-work.ts'
import { JsSession } from './session.ts'
import type { JsFunction, JsSqlShape, JsTransform } from './shapes.ts'

/** Adapts a `sql` function of the `postgres` package (postgres.js). */
export function postgresJsDriver<Client>(sql: JsSqlShape, clock = systemClock): PostgresDriver<Client> {
  return {
    async acquire() {
      const tracker = trackerOf(sql.options)
      if (tracker?.isOpen === true) await assertNoPoolTransaction(sql as unknown as JsFunction, tracker)
      return new JsSession<Client>(await detached(() => sql.reserve()), sql, clock)
    },
    async openSpare() {
      // With a `catch`, a bundler accepts that an application with `pg` lacks the package.
      const { default: open } = await import(/* webpackIgnore: true */ 'postgres').catch((cause: unknown) => {
        throw new DriverMissingError('a spare connection needs the package postgres; keep it out of the bundle', {
          cause,
        })
      })
      const spare = open({ ...sql.options, max: 1 } as object)
      return {
        ...postgresJsDriver<Client>(spare as unknown as JsSqlShape, clock),
        close: () => spare.end({ timeout: 1 }),
      }
    },
  }
}

/** @throws DriverMissingError when the function can't be used */
export function assertReservable(sql: unknown): asserts sql is JsSqlShape {
  const { options } = sql as Partial<JsSqlShape>
  if (options === undefined) throw unsupportedPool('postgres', 'something else')
  if (!preservesArrays(options.transform?.row?.from))
    throw new DriverMissingError(
      'this postgres.js pool has a function transform.row that can not take rows as lists, as sql`…`.values() gives them, and concordat reads its own rows so; let it return lists as they are, or use a pool without it',
    )
  if (options.transform?.row?.from !== undefined && !preservesStrings(options.transform))
    throw new DriverMissingError(
      "this postgres.js pool has a function transform.row and a function transform.value that changes strings, so Concordat can't read its own rows; use a pool with only one of them",
    )
}

function preservesStrings({ value }: JsTransform): boolean {
  const probe = 'concordat_Branch-0'
  return value?.from === undefined || value.from(probe, { name: 'branch', type: 25 }) === probe
}

/** The driver puts the rows of our own statements through this function, too. */
function preservesArrays(change: unknown): boolean {
  if (typeof change !== 'function') return true
  try {
    return (change(['7']) as readonly unknown[] | undefined)?.[0] === '7'
  } catch {
    return false
  }
}
