import type { InjectionToken, ModuleMetadata } from '@nestjs/common'
import {
  ClsPluginTransactional,
  getTransactionHostToken,
  Propagation,
  type TransactionalAdapter,
  TransactionHost,
} from '@nestjs-cls/transactional'
import { InvalidOptionsError } from '../../base/index.ts'
import {
  Concordat,
  currentTransaction,
  refuseAfterFailure,
  runEager,
  runJoined,
  runNested,
  type TransactionOptions,
} from '../../client/index.ts'
import { outside } from '../../databases/sql/index.ts'

/** The type argument of `TransactionHost` and `@Transactional()`. `Client` is the type of `txHost.tx`. */
export type ConcordatAdapter<Client = Concordat> = TransactionalAdapter<Concordat, Client, TransactionOptions>

export interface ClsPluginConcordatOptions extends Pick<ModuleMetadata, 'imports'> {
  /** The provider that `txHost.tx` returns: an ORM's client over a wrapped pool, or a database. Default: `Concordat`. */
  readonly clientToken?: InjectionToken
  /** Names this plugin, if there is one for each client. All of them share one transaction. */
  readonly connectionName?: string
  /** Enables `@InjectTransaction()`. */
  readonly enableTransactionProxy?: boolean
  readonly defaultTxOptions?: Omit<TransactionOptions, 'key' | 'scope' | 'fingerprint'>
}

type Work<R> = (...args: unknown[]) => Promise<R>

const nameOf = (work: Work<unknown>): string => `${work.name.replace(/^bound /, '') || 'a callback'}()`

const JOINING: readonly unknown[] = [Propagation.Required, Propagation.Supports, Propagation.Mandatory]
/** These neither need a transaction nor begin one. */
const OPTIONAL: readonly unknown[] = [Propagation.Supports, Propagation.Never]

/**
 * An adapter alone is not enough. The library would not see a transaction that other code began, and it suspends one without telling
 * the adapter, so the writes of a `NotSupported` method would stay in it. Only public methods are overridden.
 */
class ConcordatTransactionHost extends TransactionHost<ConcordatAdapter<unknown>> {
  override isTransactionActive(): boolean {
    return currentTransaction() !== undefined
  }

  override withoutTransaction<R>(work: Work<R>): Promise<R> {
    return outside(() => super.withoutTransaction(work))
  }

  override withTransaction<R>(...args: unknown[]): Promise<R> {
    const work = args.findLast((each) => typeof each === 'function') as Work<R>
    const propagation = (typeof args[0] === 'string' ? args[0] : Propagation.Required) as Propagation
    const options = (args.find((each) => typeof each === 'object') ?? {}) as TransactionOptions
    if (JOINING.includes(propagation) || propagation === Propagation.Nested) refuseAfterFailure()
    const run = (): Promise<R> => super.withTransaction(propagation, options, work)
    if (propagation === Propagation.RequiresNew) return outside(run)
    // P10: the caller's transaction may be committing, and may still fail. So these must not reach `outside()`.
    if (!this.isTransactionActive()) return OPTIONAL.includes(propagation) ? super.withoutTransaction(work) : run()
    if ((options.key ?? undefined) !== undefined) {
      const expected = 'left out inside of a transaction, unless the propagation is RequiresNew'
      return Promise.reject(new InvalidOptionsError('key', expected, options.key))
    }
    return JOINING.includes(propagation) ? runJoined(nameOf(work), run) : run()
  }
}

/**
 * A plugin for `nestjs-cls` in place of `ClsPluginTransactional`: `@Transactional()` and `TransactionHost` then run transactions of
 * Concordat. It needs `ConcordatModule`.
 *
 * @example
 * import { ClsPluginConcordat } from 'concordat/nestjs-cls'
 * import { ClsModule } from 'nestjs-cls'
 *
 * export const cls = ClsModule.forRoot({ global: true, plugins: [new ClsPluginConcordat()] })
 */
export class ClsPluginConcordat extends ClsPluginTransactional {
  constructor({ clientToken = Concordat, defaultTxOptions = {}, ...options }: ClsPluginConcordatOptions = {}) {
    if ('key' in defaultTxOptions)
      throw new InvalidOptionsError(
        'defaultTxOptions.key',
        'left out, because all calls would share it',
        defaultTxOptions.key,
      )
    const adapter: ConcordatAdapter<unknown> = {
      connectionToken: Concordat,
      extraProviderTokens: [clientToken],
      // A wrapped pool finds the transaction by itself, so the client is always the same.
      optionsFactory: (concordat, [client]) => ({
        wrapWithTransaction: (given, work) =>
          concordat.transaction({ ...defaultTxOptions, ...given }, () => runEager(nameOf(work), work)),
        wrapWithNestedTransaction: (_given, work) => runNested(work, nameOf(work)),
        getFallbackInstance: () => client,
      }),
    }
    super({ ...options, adapter })
    const provide = getTransactionHostToken(options.connectionName)
    const at = this.providers.findIndex((each) => 'useClass' in each && each.provide === provide)
    if (at < 0) throw new Error('this version of @nestjs-cls/transactional is not supported; install version 4')
    this.providers[at] = { provide, useClass: ConcordatTransactionHost }
  }
}
