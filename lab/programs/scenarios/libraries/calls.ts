// Calls that the scenarios of several libraries make.
import type { Context, Interpreter } from '../../interpreter.ts'
import type { Client, Row } from '../../stacks/client.ts'
import { PlannedError, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'

export function write(interpreter: Interpreter, client: Client, context: Context): Promise<void> {
  return replied((reply) => client.insert(interpreter.newRow(SIDE, reply, context), 'query'))
}

/** For a request. The row must exist if and only if the transaction succeeds. */
export function transact(interpreter: Interpreter, work: (row: Row) => unknown): Promise<void> {
  return replied((reply) => {
    const row = interpreter.newRow(SIDE, reply, {})
    return interpreter.app.concordat.transaction({ attempts: 1 }, () => work(row))
  })
}

export function fail(): never {
  throw new PlannedError()
}

export function ignorePlanned(error: unknown): void {
  if (!(error instanceof PlannedError)) throw error
}
