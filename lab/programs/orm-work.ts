// The operations that use methods which only some ORMs have.
import type { Context, Interpreter } from './interpreter.ts'
import type { Operation } from './program.ts'
import { BLANK } from './stacks/client.ts'
import { permitAbort, replied } from './trace.ts'

type Of<Kind> = Extract<Operation, { kind: Kind }>

export function update(interpreter: Interpreter, operation: Of<'update'>, context: Context): Promise<unknown> {
  const { side, isSaved } = operation
  if (!isSaved) permitAbort(context)
  return interpreter.through({ side, via: 'orm' }, context, (client) =>
    replied(async (reply) => {
      const row = interpreter.newRow(side, reply, context)
      // The handle of a driver's transaction.
      if (client.edit === undefined) return client.insert(row, 'query')
      await client.insert({ ...row, who: BLANK }, 'query')
      const save = await client.edit(row, operation)
      return isSaved && save()
    }),
  )
}
