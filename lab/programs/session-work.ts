// Operations that rely on a connection of their own, or on a habit of its driver.
import type { Context, Interpreter } from './interpreter.ts'
import type { Operation, SessionState } from './program.ts'
import type { Client } from './stacks/client.ts'
import { permitAbort, replied } from './trace.ts'

type Of<Kind> = Extract<Operation, { kind: Kind }>

/** SQL that gives a session the value N, and a condition that holds while it has that value. */
type Spelling = readonly [set: string, holds: string]

const SERIAL = "insert into serials (who) values ('N')"
const lastSerial = (id: string): Spelling => [SERIAL, `'N' = (select who from serials where id = (select ${id}))`]

const POSTGRES: Readonly<Record<SessionState, readonly Spelling[]>> = {
  id: [lastSerial('lastval()'), lastSerial("currval('serials_id_seq')")],
  setting: [
    ["set app.owner = 'N'", "current_setting('app.owner') = 'N'"],
    ["select set_config('app.owner', 'N', false)", "current_setting('app.owner') = 'N'"],
  ],
  result: [['reset all', 'true']],
}

const MYSQL: Readonly<Record<SessionState, readonly Spelling[]>> = {
  id: [lastSerial('last_insert_id()'), lastSerial('@@identity'), ['do last_insert_id(N)', 'LAST_INSERT_ID( ) = N']],
  setting: [
    ['set @owner = N', '@owner = N'],
    ['select N into @owner', '@owner = N'],
    ['call echoes(N, @owner)', '@owner = N'],
    ['set session lock_wait_timeout = N', '@@lock_wait_timeout = N'],
  ],
  result: [[SERIAL, 'row_count() = 1']],
}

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
  const { side, state, spelling, intruder } = operation
  const spellings = (interpreter.app.setup.stacks[side].server === 'postgres' ? POSTGRES : MYSQL)[state]
  const [set, holds] = spellings[spelling % spellings.length]!
  const other = state === 'result' ? 'select 1' : set.replace('N', '7')
  if (intruder !== 'none') permitAbort(context)
  interpreter.noteRoutine(side, set, context)
  return interpreter.through({ side, via: 'borrowed' }, context, (client) =>
    replied(async (reply) => {
      const { id, who } = interpreter.newRow(side, reply, context)
      // Checks the table's engine, which a statement with ROW_COUNT() cannot do in its own session.
      await client.sql('insert into bookings select 0, null from one where false')
      await client.sql(set.replace('N', String(id)))
      if (intruder === 'send') await interpreter.run([{ kind: 'send', side, isLoose: false }], context)
      else if (intruder !== 'none')
        await interpreter.through({ side, via: intruder }, context, (each) => each.sql(other))
      const reader = intruder === 'send' && spelling % 2 === 0 ? interpreter.app.databases[side].pool : client
      await reader.sql(
        `insert into bookings select ${id}, '${who}' from one where ${holds.replace(/\bN\b/, String(id))}`,
      )
    }),
  )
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
