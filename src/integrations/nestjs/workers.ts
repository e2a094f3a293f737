import type { ModuleMetadata, OnApplicationBootstrap, OnModuleDestroy, Provider } from '@nestjs/common'
import { Concordat, type DecidingDatabaseOptions } from '../../client/index.ts'
import type { Outbox, OutboxOptions } from '../../workflows/messages/index.ts'
import type { Sagas, SagasOptions } from '../../workflows/saga/index.ts'

/** The injection token of the `Outbox` that the option `outbox` of `ConcordatModule` creates. */
export const OUTBOX = 'concordat outbox'

/** The injection token of the `Sagas` that the option `sagas` of `ConcordatModule` creates. */
export const SAGAS = 'concordat sagas'

/** Options that are computed from providers. */
export interface OptionsFactory<Options> extends Pick<ModuleMetadata, 'imports'> {
  /** What `useFactory` gets. */
  readonly inject?: readonly unknown[]
  // biome-ignore lint/suspicious/noExplicitAny: what is injected is the application's
  readonly useFactory: (...injected: any[]) => Options | Promise<Options>
}

type Given<Options> = Options | OptionsFactory<Options>

/** Background work that starts and stops with the application. Its database defaults to `decideIn`, and `create` to the module's. */
export interface WorkerOptions {
  /** The options of `outbox()`. It publishes if it has `publish`, and calls `publish.close()`, if any, at the end. Inject it as `OUTBOX`. */
  readonly outbox?: Given<Partial<OutboxOptions>>
  /** The options of `sagas()`. Inject them as `SAGAS`. */
  readonly sagas?: Given<Partial<SagasOptions>>
}

type Defaults = Partial<Pick<DecidingDatabaseOptions, 'decideIn' | 'create'>>

interface Worker {
  start(): Promise<void>
  close(): Promise<unknown>
}

/** Starts the workers when all modules are initialized, and stops them in the first phase of the shutdown. */
export class Workers implements OnApplicationBootstrap, OnModuleDestroy {
  readonly #workers: Worker[] = []

  async outbox(concordat: Concordat, { decideIn, create }: Defaults, given: Partial<OutboxOptions>): Promise<Outbox> {
    const { outbox } = await import('../../workflows/messages/index.ts')
    const made = outbox(concordat, { database: decideIn, create, ...given } as OutboxOptions)
    const publish = given.publish as { close?(): unknown } | undefined
    this.#workers.push({
      start: async () => publish && made.start(),
      close: () => made.close().then(() => publish?.close?.()),
    })
    return made
  }

  async sagas(concordat: Concordat, { decideIn, create }: Defaults, given: Partial<SagasOptions>): Promise<Sagas> {
    const { sagas } = await import('../../workflows/saga/index.ts')
    const made = sagas(concordat, { database: decideIn, create, ...given } as SagasOptions)
    // First, because a step that is about to end may still send messages.
    this.#workers.unshift(made)
    return made
  }

  async onApplicationBootstrap(): Promise<void> {
    try {
      for (const worker of this.#workers.toReversed()) await worker.start()
    } catch (error) {
      // An application that failed to start must not run sagas or hold the publisher's lease.
      await this.onModuleDestroy()
      throw error
    }
  }

  async onModuleDestroy(): Promise<void> {
    for (const worker of this.#workers.splice(0)) await worker.close()
  }
}

/** @param moduleOptions the token of the module's options */
export function workerProviders(
  options: WorkerOptions,
  moduleOptions: symbol,
): Required<Pick<ModuleMetadata, 'imports' | 'exports'>> & { readonly providers: readonly Provider[] } {
  const workers = (['outbox', 'sagas'] as const).flatMap((kind) => {
    const given = options[kind]
    if (given === undefined) return []
    const factory: OptionsFactory<object> =
      'useFactory' in Object(given) ? (given as never) : { useFactory: () => given }
    return [{ kind, provide: kind === 'outbox' ? OUTBOX : SAGAS, ...factory }]
  })
  const providers = workers.map(({ kind, provide, inject = [], useFactory }) => ({
    provide,
    inject: [Workers, Concordat, moduleOptions, ...inject] as never[],
    useFactory: async (all: Workers, concordat: Concordat, defaults: Defaults, ...injected: unknown[]) =>
      all[kind](concordat, defaults, await useFactory(...injected)),
  }))
  return {
    imports: workers.flatMap(({ imports = [] }) => imports),
    providers: [Workers, ...providers],
    exports: workers.map(({ provide }) => provide),
  }
}
