import {
  type DynamicModule,
  Inject,
  Module,
  type ModuleMetadata,
  type OnApplicationShutdown,
  type Provider,
} from '@nestjs/common'
import { InvalidOptionsError } from '../../base/index.ts'
import { Concordat, type ConcordatOptions, type DecidingDatabaseOptions } from '../../client/index.ts'
import { ConcordatHealth } from './concordat-health.ts'

/** Databases and other participants, by the names under which classes ask for them. */
export type Participants = Readonly<Record<string, unknown>>

/** A deciding database, a fleet of coordinators, or a `Concordat` that the application has made. */
export type ConcordatModuleOptions = (
  | ConcordatOptions
  | DecidingDatabaseOptions
  | { readonly concordat: Concordat }
) & {
  readonly participants?: Participants
}

export interface ConcordatModuleAsyncOptions extends Pick<ModuleMetadata, 'imports'> {
  /** What `useFactory` gets. */
  readonly inject?: readonly unknown[]
  // biome-ignore lint/suspicious/noExplicitAny: what is injected is the application's
  readonly useFactory: (...injected: any[]) => ConcordatModuleOptions | Promise<ConcordatModuleOptions>
  /** The names of the participants that `useFactory` returns: classes are wired before it runs. */
  readonly participants?: readonly string[]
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
 * const options = { decideIn: flights, resources: [flights, hotels], strict: true, participants: { flights, hotels } }
 *
 * \@Module({ imports: [ConcordatModule.forRoot(options)] })
 * export class AppModule {}
 */
export class ConcordatModule implements OnApplicationShutdown {
  readonly #concordat: Concordat

  constructor(concordat: Concordat) {
    this.#concordat = concordat
  }

  static forRoot(options: ConcordatModuleOptions): DynamicModule {
    const participants = Object.keys(options.participants ?? {})
    return ConcordatModule.forRootAsync({ useFactory: () => options, participants })
  }

  static forRootAsync({
    imports = [],
    inject = [],
    useFactory,
    participants = [],
  }: ConcordatModuleAsyncOptions): DynamicModule {
    const providers: Provider[] = [
      { provide: OPTIONS, useFactory, inject: [...inject] as never[] },
      { provide: Concordat, useFactory: concordatOf, inject: [OPTIONS] },
      ConcordatHealth,
      ...participants.map((name) => ({
        provide: participantToken(name),
        useFactory: (options: ConcordatModuleOptions) => participantOf(options, name),
        inject: [OPTIONS],
      })),
    ]
    const exports = [Concordat, ConcordatHealth, ...participants.map(participantToken)]
    return { module: ConcordatModule, global: true, imports, providers, exports }
  }

  onApplicationShutdown(): Promise<void> {
    return this.#concordat.close()
  }
}

// Applied by calls, because this package is compiled without decorator syntax.
Module({})(ConcordatModule)
Inject(Concordat)(ConcordatModule, undefined, 0)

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

function concordatOf({ participants: _participants, ...options }: ConcordatModuleOptions): Concordat {
  if (!('concordat' in options)) return new Concordat(options)
  if ('strict' in options && options.strict === true && !options.concordat.isStrict)
    throw new InvalidOptionsError('strict', 'set where the given Concordat is created', options.strict)
  return options.concordat
}

function participantOf({ participants = {} }: ConcordatModuleOptions, name: string): unknown {
  if (Object.hasOwn(participants, name)) return participants[name]
  throw new Error(`useFactory of ConcordatModule returned no participant "${name}"`)
}
