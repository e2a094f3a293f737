import type { Context, Interpreter } from '../../interpreter.ts'
import type { Row, Untyped } from '../../stacks/client.ts'
import { replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import type { Perform } from '../performers.ts'

/** The branch of the current attempt. */
export interface Branch {
  /** What `tx.enlist` returns. With mysql2, its callback API. */
  readonly client: Untyped
  /** Inserts a row with a plain call. */
  readonly write: () => Promise<void>
  /** Records the rows that `send` inserts. */
  readonly insert: (send: (newRow: () => Row) => PromiseLike<unknown>) => Promise<void>
}

export type InBranch = (branch: Branch, interpreter: Interpreter, context: Context) => Promise<unknown>

export function inBranch(work: InBranch): Perform {
  return async (interpreter, context) => {
    const { databases, setup } = interpreter.app
    const { resource, pool } = databases[SIDE]
    const enlisted: Untyped = await context.tx!.enlist(resource)
    const client = setup.stacks[SIDE].driver === 'mysql2-promise' ? enlisted.connection : enlisted
    const insert: Branch['insert'] = (send) => replied((reply) => send(() => interpreter.newRow(SIDE, reply, context)))
    const write = (): Promise<void> => insert((newRow) => pool.insert(newRow(), 'query'))
    return work({ client, write, insert }, interpreter, context)
  }
}

/** For work after which the transaction cannot commit. */
export function failing(reason: string, work: InBranch): Perform {
  return inBranch((branch, interpreter, context) => {
    context.attempt!.mayAbort = true
    context.attempt!.mustAbort ??= reason
    return work(branch, interpreter, context)
  })
}
