import { ConnectionWatch } from '../../../src/databases/sql/index.ts'

/** Sends SQL on a branch's own `pg` client past all guards, as a plug-in of the driver could. */
export function sendUnguarded(client: { query(text: string): Promise<unknown> }, text: string): Promise<unknown> {
  return ConnectionWatch.of(client)!.pass(() => client.query(text))
}
