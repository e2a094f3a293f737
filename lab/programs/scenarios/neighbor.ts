import { mkdtempSync, rmSync } from 'node:fs'
import { Socket } from 'node:net'
import { resolve } from 'node:path'
import type { Concordat } from '../../../src/exports/concordat.ts'
import type { Application } from '../application.ts'
import { delayWrites } from '../delay-writes.ts'
import type { Untyped } from '../stacks/client.ts'
import { SIDE } from './operations.ts'

/** Another application with its own log. It uses the database `a`, and one on a server that the first application does not search. */
export interface Neighbor {
  readonly concordat: Concordat
  readonly shared: Untyped
  readonly elsewhere: Untyped
  close(): Promise<void>
}

/** @param mayCommit until it resolves, no prepared branch commits in `elsewhere` */
export async function openNeighbor(app: Application, mayCommit: Promise<void>): Promise<Neighbor> {
  const { load, logger, environment } = app
  const { Pool } = (await import('pg')).default
  const { postgres } = await load('postgres')
  const pools = [
    new Pool({ connectionString: environment.urls[SIDE] }),
    new Pool({ connectionString: environment.neighborUrl!, stream: () => holdingCommits(mayCommit) }),
  ]
  const [shared, elsewhere] = [SIDE, 'elsewhere'].map((name, index) => postgres(pools[index], { name }))
  await elsewhere.query('create table if not exists orders (id uuid)')
  const data = mkdtempSync(resolve('log-'))
  const options = { data, resources: [shared, elsewhere], logger }
  const concordat: Concordat = await (await load('concordat')).Concordat.embedded(options)
  const close = async (): Promise<void> => {
    await concordat.close()
    rmSync(data, { recursive: true })
    await Promise.all(pools.map((pool) => pool.end()))
  }
  return { concordat, shared, elsewhere, close }
}

function holdingCommits(mayCommit: Promise<void>): Socket {
  const socket = new Socket()
  const { connect } = socket
  socket.connect = (...args: unknown[]) =>
    delayWrites(Reflect.apply(connect, socket, args), 'COMMIT PREPARED', () => mayCommit)
  return socket
}
