// What a scenario opens beside the application's own parts. Each is closed when `use` has ended.
import type { Concordat } from '../../../src/exports/concordat.ts'
import type { Outbox, OutboxOptions } from '../../../src/exports/messages.ts'
import type { Sagas, SagasOptions } from '../../../src/exports/saga.ts'
import type { Application } from '../application.ts'
import type { Untyped } from '../stacks/client.ts'
import { type Database, openDatabase } from '../stacks/database.ts'
import { SIDE } from './operations.ts'

type Use<Part> = (part: Part) => Promise<unknown>

/** The options of sagas or an outbox, and their Concordat. The application's parts are the default. */
type In<Options> = Partial<Options> & { readonly concordat?: Concordat }

export const POOL_SIZE = 6
export const UNTIL_END = { waitMs: Number.POSITIVE_INFINITY }

/** A saga of an earlier program must not run the code of a later one. */
export function newName(): string {
  return crypto.randomUUID()
}

export async function withSagas(app: Application, given: In<SagasOptions>, use: Use<Sagas>): Promise<void> {
  const { concordat = app.concordat, ...options } = given
  const defaults = {
    name: 'test',
    database: app.databases[SIDE].resource,
    table: 'scenario_saga',
    create: true,
    logger: app.logger,
  }
  await closing<Sagas>((await app.load('saga')).sagas(concordat, { ...defaults, ...options }), use)
}

export async function withOutbox(app: Application, given: In<OutboxOptions>, use: Use<Outbox>): Promise<void> {
  const { concordat = app.concordat, ...options } = given
  const defaults = { database: app.databases[SIDE].resource, create: true, logger: app.logger }
  await closing<Outbox>((await app.load('messages')).outbox(concordat, { ...defaults, ...options }), use)
}

export async function withConcordat(app: Application, options: object, use: Use<Concordat>): Promise<void> {
  const { logger, environment } = app
  const defaults = { logger, timeoutMs: environment.patienceMs, create: true }
  await closing<Concordat>(new (await app.load('concordat')).Concordat({ ...defaults, ...options }), use)
}

/** Opens another pool for `a`. `configure` gets the driver's pool before it has a connection. */
export async function withPool(
  app: Application,
  configure: (pool: Untyped) => void,
  use: Use<Database>,
): Promise<void> {
  const stack = app.setup.stacks[SIDE]
  const kind = stack.server === 'postgres' ? 'postgres' : 'mysql'
  const entry = await app.load(kind)
  const wrap = (pool: Untyped): unknown => {
    configure(pool)
    return entry[kind](pool, { name: SIDE })
  }
  await closing(await openDatabase(stack, app.environment.urls[SIDE], POOL_SIZE, wrap, app.load, SIDE), use)
}

async function closing<Part extends { close(): Promise<unknown> }>(part: Part, use: Use<Part>): Promise<void> {
  await use(part).finally(() => part.close())
}
