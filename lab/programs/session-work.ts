// Operations that rely on a connection of their own, or on a habit of its driver.
import type { Context, Interpreter } from './interpreter.ts'
import type { Operation } from './program.ts'
import { sessionStatesOf } from './session-states.ts'
import type { Client } from './stacks/client.ts'
import { permitAbort, replied } from './trace.ts'

type Of<Kind> = Extract<Operation, { kind: Kind }>

export function useSession(
  interpreter: Interpreter,
  operation: Of<'shared-session' | 'expanded' | 'left-stream' | 'pool-end'>,
  context: Context,
): Promise<unknown> {
  switch (operation.kind) {
    case 'shared-session':
      return rely(interpreter, operation, context)
    case 'expanded':
      return interpreter.through(operation, context, (client) => expand(interpreter, operation, client, context))
    case 'left-stream':
      return interpreter.through(operation, context, (client) => client.firstRow!(operation.head))
    case 'pool-end':
      return end(interpreter, operation, context)
  }
}

/** The write takes place only if its connection still has the state that it set. */
function rely(interpreter: Interpreter, operation: Of<'shared-session'>, context: Context): Promise<unknown> {
  const { side, intruder, bystander, isPlainCall } = operation
  const { databases, setup } = interpreter.app
  const { set, replace, copy, write, bystanders } = sessionStatesOf(setup.stacks[side])[operation.state]!
  const { pool } = databases[side]
  if (intruder !== 'none') permitAbort(context)
  interpreter.noteRoutine(side, set, context)
  return interpreter.through({ side, via: 'borrowed' }, context, (client) =>
    replied(async (reply) => {
      const { id, who } = interpreter.newRow(side, reply, context)
      // Checks the table's engine, which a statement with ROW_COUNT() cannot do in its own session.
      await client.sql('insert into bookings select 0, null from one where false')
      await send(client, set, id)
      if (intruder === 'send') await interpreter.run([{ kind: 'send', side, isLoose: false }], context)
      else if (intruder !== 'none')
        await interpreter.through({ side, via: intruder }, context, (each) =>
          send(each, replace ?? set, replace ? id : 7),
        )
      if (bystander !== undefined) await send(pool, bystanders![bystander]!, id)
      if (copy !== undefined) await client.sql(copy)
      await send(isPlainCall ? pool : client, write.replace('ROW', `${id}, '${who}'`), id)
    }),
  )
}

function send(client: Client, sql: string, id: number): PromiseLike<unknown> {
  return sql.includes('$1') ? client.withValue!(sql, { id }) : client.sql(sql.replace(/\bN\b/g, String(id)))
}

function expand(interpreter: Interpreter, { side, part }: Of<'expanded'>, client: Client, context: Context) {
  permitAbort(context)
  context.attempt!.mustAbort ??= 'a write to a MyISAM table'
  if (part === 'assignment') return client.withValue!('update myisam_rows m set ? where m.id < 0', { who: 'nobody' })
  return replied((reply) => {
    const { id } = interpreter.newRow(side, reply, context)
    return client.withValue!(`insert into ? values (${id}, null)`, { toSqlString: () => 'myisam_rows' })
  })
}

async function end(interpreter: Interpreter, { side }: Of<'pool-end'>, context: Context): Promise<void> {
  const connection = await interpreter.app.databases[side].borrow()
  await replied((reply) => connection.insert(interpreter.newRow(side, reply, context), 'query'))
  await connection.handle.end()
}
