// Work with an idempotency key runs once, and different work gets different keys.
import type { Saga } from '../../../../src/exports/saga.ts'
import { planWrites } from '../../callbacks/workflows.ts'
import type { Interpreter } from '../../interpreter.ts'
import { SIDES } from '../../program.ts'
import { isRefusal } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { newName, UNTIL_END, withConcordat, withSagas } from '../parts.ts'

const SCHEMA = 'shop'

/** A provider drops a call whose key it knows. Joined by slashes, the names of these three calls are equal. */
function slash(interpreter: Interpreter): Promise<void> {
  const name = newName()
  const calls = [
    { saga: name, id: 'b/c', step: 'd' },
    { saga: name, id: 'b', step: 'c/d' },
    { saga: `${name}/b`, id: 'c', step: 'd' },
  ]
  const charges = new Map<string, Promise<unknown>>()
  return withSagas(interpreter.app, {}, async (sagas) => {
    await sagas.start()
    for (const { saga, id, step } of calls) {
      const write = planWrites(interpreter, [SIDE], { state: 'done' }, {})
      const charge = ({ key }: { key: string }) => charges.getOrInsertComputed(key, () => write())
      await sagas.define(saga, (own: Saga) => own.call(step, charge), { replace: true }).run(id, null, UNTIL_END)
    }
  })
}

/** The next deployment decides in the other database, and receives a known key. After a refusal, it names the table of keys. */
async function moved(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const { a, b } = app.databases
  const key = newName()
  const call = (decideIn: unknown, keys: object, work: () => unknown): Promise<void> => {
    const options = { decideIn, resources: [a.resource, b.resource], table: `${SCHEMA}.decided` }
    return withConcordat(app, { ...options, keys: { home: a.resource, ...keys } }, (own) =>
      own.transaction({ scope: 'test', key }, work),
    )
  }
  const onBoth = (sql: string) => Promise.all(SIDES.map((side) => app.databases[side].pool.sql(sql)))
  await onBoth(`create schema if not exists ${SCHEMA}`)
  try {
    await call(a.resource, {}, planWrites(interpreter, [SIDE], { state: 'done' }, {}))
    const repeat = planWrites(interpreter, [SIDE], { state: 'failed' }, {})
    await call(b.resource, {}, repeat).catch((error) =>
      isRefusal(error) ? call(b.resource, { table: `${SCHEMA}.concordat_key` }, repeat) : Promise.reject(error),
    )
  } finally {
    await onBoth(`drop schema ${SCHEMA} cascade`)
  }
}

export const CALL_KEYS = { slash }
export const KEY_TABLE = { moved }
