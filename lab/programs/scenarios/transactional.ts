// A method of typeorm-transactional joins its caller's transaction, or is refused.
import type { Context, Interpreter } from '../interpreter.ts'
import type { Client } from '../stacks/client.ts'
import { isRefusal, PlannedError, permitAbort, type Reply, replied } from '../trace.ts'
import { type FormOf, SIDE } from './operations.ts'

export async function transactional(
  interpreter: Interpreter,
  form: FormOf<'transactional'>,
  context: Context,
): Promise<unknown> {
  const { databases, nestedMethod } = interpreter.app
  const method = databases[SIDE].orm.method!
  const insert = async (client: Client, reply: Reply, owner = context): Promise<void> =>
    void (await client.insert(interpreter.newRow(SIDE, reply, owner), 'query'))
  const fail = (): Promise<void> =>
    replied((reply) => method({}, (client) => insert(client, reply).then(() => Promise.reject(new PlannedError()))))
  const planned = (error: unknown): unknown => error instanceof PlannedError || Promise.reject(error)
  switch (form) {
    case 'lock':
      return replied((reply) =>
        method({}, async (client) => {
          await client.handle.findOne('Booking', { where: { id: -1 }, lock: { mode: 'pessimistic_write' } })
          await insert(client, reply)
        }),
      )
    case 'subscriber':
      return replied((reply) => {
        const row = interpreter.newRow(SIDE, reply, context)
        return method({}, async (client) => client.beforeCommit!(() => client.insert(row, 'query')))
      })
    case 'caught':
      permitAbort(context)
      return fail().catch(planned)
    case 'caught-in-nested':
      // Only the nested method rolls back.
      return nestedMethod(() => fail().catch(planned)).catch(() => {})
    case 'serializable':
      permitAbort(context)
      context.attempt!.mustAbort ??= 'a method that ran below its isolation level'
      return replied((reply) => method({ isolationLevel: 'SERIALIZABLE' }, (client) => insert(client, reply)))
    default:
      permitAbort(context)
      // If such a method returns, its write must stay however the caller ends.
      return replied((reply) => method({ propagation: form }, (client) => insert(client, reply, {}))).catch(
        (error) => isRefusal(error) || Promise.reject(error),
      )
  }
}
