import { SERIES } from '../scenarios/streams/streams.ts'
import type { Untyped } from '../stacks/client.ts'
import type { Database } from '../stacks/database.ts'

/** Reads one row of a stream of Knex, which closes the driver's stream only in a later tick. */
export async function leaveStream({ resource }: Database): Promise<void> {
  const { default: knex }: Untyped = await import('knex')
  for await (const _ of knex({ client: 'mysql2', connectionPool: resource.pool.pool }).raw(SERIES).stream()) break
}
