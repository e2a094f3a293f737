import { type DynamicModule, Inject, Module, type OnApplicationShutdown, type Provider } from '@nestjs/common'
import { InvalidOptionsError, option } from '../../base/index.ts'
import { Concordat, type ConcordatOptions, type DecidingDatabaseOptions, Tenants } from '../../client/index.ts'
import { ConcordatHealth } from './concordat-health.ts'
import { type OptionsFactory, type WorkerOptions, workerProviders } from './workers.ts'

/** Databases and other participants, by the names under which classes ask for them. */
export type Participants = Readonly<Record<string, unknown>>

/** A deciding database, a fleet of coordinators, or a `Concordat` that the application has made. */
export type ConcordatModuleOptions = (
  | ConcordatOptions
  | DecidingDatabaseOptions
  | { readonly concordat: Concordat }
) & {
  /** Injectable besides `decideIn` and `resources`, which are injectable by their own names. */
  readonly participants?: Participants
  /** Whether to end the pools of all these SQL databases at the shutdown, after Concordat has closed. Default false. */
  readonly closePools?: boolean
}

export interface ConcordatModuleAsyncOptions extends OptionsFactory<ConcordatModuleOptions>, WorkerOptions {
  /** The names of the participants that `useFactory` returns: classes are wired before it runs. */
  readonly participants?: readonly string[]
}

/** A pool of any SQL driver. mysql2's pool with callbacks has `promise`. */
interface Pool {
  end(): Promise<unknown>
  promise?(): Pool
  /** True if a pool of `pg` was ended. A second `end` would reject. */
  readonly ending?: boolean
}

const OPTIONS = Symbol('concordat.options')

/**
 * Makes a `Concordat` and the application's participants injectable everywhere, and closes it when the application shuts
 * down (`app.enableShutdownHooks()`).
 *
 * @example
 * import { Module } from '@nestjs/common'
 * import { ConcordatModule } from 'concordat/nestjs'
 *
 * const options = { decideIn: flights, resources: [flights, hotels], closePools: true }
 *
 * \@Module({ imports: [ConcordatModule.forRoot(options)] })
 * export class AppModule {}
 */
export class ConcordatModule implements OnApplicationShutdown {
  readonly #concordat: Concordat
  readonly #pools: ReadonlySet<Pool>
  #closing: Promise<void> | undefined

  constructor(concordat: Concordat, options: ConcordatModuleOptions = { concordat }) {
    this.#concordat = concordat
    this.#pools = option.flag(options.closePools ?? false, 'closePools') ? poolsOf(options) : new Set()
  }

  static forRoot({ outbox, sagas, ...options }: ConcordatModuleOptions & WorkerOptions): DynamicModule {
    const participants = Object.keys(participantsOf(options))
    return ConcordatModule.forRootAsync({
      useFactory: () => options,
      participants,
      ...(outbox && { outbox }),
      ...(sagas && { sagas }),
    })
  }

  static forRootAsync({
    imports = [],
    inject = [],
    useFactory,
    participants = [],
    ...rest
  }: ConcordatModuleAsyncOptions): DynamicModule {
    const workers = workerProviders(rest, OPTIONS)
    const providers: Provider[] = [
      { provide: OPTIONS, useFactory, inject: [...inject] as never[] },
      { provide: Concordat, useFactory: concordatOf, inject: [OPTIONS] },
      ConcordatHealth,
      ...workers.providers,
      ...participants.map((name) => ({
        provide: participantToken(name),
        useFactory: (options: ConcordatModuleOptions) => participantOf(options, name),
        inject: [OPTIONS],
      })),
    ]
    const exports = [Concordat, ConcordatHealth, ...participants.map(participantToken), ...workers.exports]
    return { module: ConcordatModule, global: true, imports: [...imports, ...workers.imports], providers, exports }
  }

  onApplicationShutdown(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await this.#concordat.close()
    await Promise.all([...this.#pools].map((pool) => pool.ending === true || (pool.promise?.() ?? pool).end()))
  }
}

// Applied by calls, because this package is compiled without decorator syntax.
Module({})(ConcordatModule)
Inject(Concordat)(ConcordatModule, undefined, 0)
Inject(OPTIONS)(ConcordatModule, undefined, 1)

/**
 * Injects a participant of `ConcordatModule`.
 *
 * @example
 * import { Injectable } from '@nestjs/common'
 * import { InjectParticipant } from 'concordat/nestjs'
 * import type { PostgresDatabase } from 'concordat/postgres'
 * import type pg from 'pg'
 *
 * \@Injectable()
 * export class Seats {
 *   constructor(@InjectParticipant('flights') private readonly flights: PostgresDatabase<pg.Pool>) {}
 * }
 */
export function InjectParticipant(name: string): ReturnType<typeof Inject> {
  return Inject(participantToken(name))
}

function participantToken(name: string): string {
  return `concordat participant ${name}`
}

function concordatOf({
  participants: _participants,
  closePools: _closePools,
  ...options
}: ConcordatModuleOptions): Concordat {
  for (const name of ['outbox', 'sagas'].filter((each) => each in options))
    throw new InvalidOptionsError(
      name,
      'given to forRootAsync() beside useFactory, because classes are wired before that runs',
      'in its result',
    )
  return 'concordat' in options ? options.concordat : new Concordat(options)
}

function participantsOf(options: ConcordatModuleOptions): Participants {
  const { decideIn, resources } = options as Partial<DecidingDatabaseOptions>
  const databases = [decideIn, resources]
    .flat()
    .flatMap((each) => (each !== undefined && 'name' in each ? [[each.name, each]] : []))
  return { ...Object.fromEntries(databases), ...options.participants }
}

function poolsOf(options: ConcordatModuleOptions): ReadonlySet<Pool> {
  const { decideIn, resources } = options as Partial<DecidingDatabaseOptions>
  const tenants = [resources].flat().filter((each) => each instanceof Tenants)
  const ofTenants = tenants.flatMap((each) => [{ pool: { end: () => each.close() } }, ...each.servers])
  const all = [decideIn, resources, ofTenants, Object.values(options.participants ?? {})].flat() as (
    | { readonly pool?: Pool; readonly settlePool?: Pool }
    | undefined
  )[]
  const pools = all.flatMap((each) => [each?.pool, each?.settlePool])
  return new Set(pools.filter((pool): pool is Pool => typeof pool?.end === 'function'))
}

function participantOf(options: ConcordatModuleOptions, name: string): unknown {
  const participants = participantsOf(options)
  if (Object.hasOwn(participants, name)) return participants[name]
  throw new Error(`useFactory of ConcordatModule returned no participant "${name}"`)
}
