import type { Txid } from '../base/index.ts'
import type { KeyValueBranch, KeyValueStore } from '../databases/kv/index.ts'
import type { AnyResource, Hook, IsolationLevel } from '../databases/sql/index.ts'
import type { ServiceBranch } from './branches/service-branch.ts'
import type { CallOptions, SendCall } from './calls/outgoing-calls.ts'
import type { AnswerHeaders } from './calls/portable-report.ts'
import type { Service } from './calls/service.ts'

/** The running transaction, as the callback receives it. Use it only until the callback has ended. */
export interface Transaction {
  /**
   * The transaction's id. Store it if you may later call `outcome(txid)`. The coordinators know only transactions over several
   * databases or services; one over a single database commits there without them.
   */
  readonly txid: Txid

  /**
   * Fires when the transaction can no longer commit: its time is over, the caller's signal fired, `abort()` was called, an
   * enlistment failed, or `close()` stopped waiting. Pass it to `fetch`, timers and other things that the callback waits for.
   */
  readonly signal: AbortSignal

  /**
   * Opens a branch in `resource` and returns the branch's connection, as your driver's own client. Each call with the same resource
   * returns the same client. If it fails, the whole transaction aborts, even if the callback catches the error.
   *
   * @throws TransactionEndedError after the callback has ended or the transaction can only abort
   * @throws CoordinatorUnavailableError when the client does not know the cluster's id yet and no coordinator sends it in time
   * @throws TooManyBranchesError for the 65th branch
   * @throws ResourceUnavailableError when the database accepts no session
   */
  enlist<Session>(resource: AnyResource<Session>): Promise<Session>

  /**
   * Opens a branch for one call to a service in another process. Send the branch's `headers()` with the call. When the callback has
   * ended, the coordinators send PREPARE to the service.
   *
   * Enlist the service once for each call. If a call fails, or may not have arrived, throw, so that the transaction aborts.
   *
   * @throws TransactionEndedError, CoordinatorUnavailableError, TooManyBranchesError
   */
  enlist(service: Service): Promise<ServiceBranch>

  /**
   * Opens a branch in a key-value store, `kv()` of `concordat/kv`. Each call with the same store returns the same branch. When the
   * callback has ended, the coordinators send PREPARE to the store.
   *
   * @throws TransactionEndedError, CoordinatorUnavailableError, TooManyBranchesError; KvError when the store can't be reached or refuses
   */
  enlist(store: KeyValueStore): Promise<KeyValueBranch>

  /**
   * Calls a service that joins the transaction (docs/guides/services.md). It works as `fetch` does, adds the header `concordat-tx`, and does not
   * follow redirects. The service's work commits or aborts with this transaction. If the call fails, or its answer has no report of the
   * service's branches, the transaction aborts, even if the callback goes on, unless the call is `optional`.
   *
   * @param init as for `fetch`; the transaction's `signal` ends the call as well
   * @throws TransactionEndedError, CoordinatorUnavailableError, InvalidOptionsError before it sends anything
   * @throws TooManyBranchesError when too few branch numbers are free, before it sends anything
   * @throws TransactionAbortedError when an optional call has a status below 400 but no report
   * @throws the errors of `fetch`
   */
  fetch(input: string | URL | Request, init?: RequestInit, options?: CallOptions): Promise<Response>

  /**
   * Calls a service that joins the transaction over any transport (docs/guides/services.md). `send` sends the ticket with its request, and
   * passes the report of the service's `joins.run()` to `report`. The call fails if `send` throws, or the service has not joined.
   *
   * @returns what `send` returns
   * @throws what `send` throws; TransactionAbortedError with reason `callFailed` if the service has not joined
   * @throws as `fetch` does before it sends anything
   */
  call<T>(send: SendCall<T>, options?: CallOptions): Promise<T>

  /**
   * Returns the header `concordat-tx` for a call with another HTTP client (axios, got, undici, …). Take new headers for each call, don't
   * follow redirects with them, and pass the answer's headers to `joined()`; otherwise the transaction aborts.
   *
   * @throws as `fetch` does before it sends anything
   */
  headers(options?: CallOptions): Promise<Record<string, string>>

  /**
   * Reads the service's report from the headers of an answer. See `headers()`.
   *
   * @param status the response's status. From 400 on, the call fails whatever the report says.
   * @throws TransactionAbortedError with reason `callFailed` when the headers have no report of an open call, or the call has failed
   * although `status` is below 400
   */
  joined(answer: AnswerHeaders, status?: number): void

  /**
   * Runs `hook` after the transaction has committed, and before `transaction()` returns; in a joined call, after the answer. It does not run if its attempt or a nested
   * transaction around this call is rolled back, or if the outcome is unknown. Its error is logged, and does not change the outcome. A
   * crash loses it: send what must not be lost through an outbox.
   *
   * @throws TransactionEndedError
   */
  afterCommit(hook: Hook): void

  /**
   * As `afterCommit`, but runs `hook` when its attempt has ended, if that attempt or a nested transaction around this call was rolled back.
   * If the attempt has failed already, it runs at once.
   *
   * @throws TransactionEndedError
   */
  afterRollback(hook: Hook): void

  /**
   * Aborts the transaction and throws. It stays aborted even if the callback catches the error.
   *
   * @param cause becomes the error's `cause`
   * @throws TransactionAbortedError with reason `requested`, always
   */
  abort(cause?: unknown): never
}

/** Options of one transaction. */
export interface TransactionOptions {
  /** Milliseconds for all attempts, 1 to 86,400,000. If they are over before the commit request, the transaction aborts. Default 30,000. */
  readonly timeoutMs?: number
  /**
   * How often the callback may run, 1 to 100. It runs again after a `retryable` error, such as a deadlock or a serialization failure,
   * after a growing pause and within `timeoutMs`. It never runs again after an OutcomeUnknownError. Default 1.
   */
  readonly attempts?: number
  /**
   * The isolation level for all databases, or one for each database's name. Default: that of the `Concordat`. Key-value stores are always
   * serializable; services use the level of their own databases. Only `globally serializable` holds across databases: see
   * docs/concepts/isolation.md.
   *
   * @example
   * await concordat.transaction({ isolation: { flights: 'serializable' }, attempts: 5 }, async () => {
   *   await flights.query('update seats set guest = $1 where id = $2', ['Ann', 7])
   *   await hotels.query('insert into nights values (?, ?)', [101, 'Ann'])
   * })
   */
  readonly isolation?: IsolationLevel | 'globally serializable' | Readonly<Record<string, IsolationLevel>> | undefined
  /**
   * Aborts the transaction if it fires before the commit request is sent. Later it has no effect.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * An idempotency key of 1 to 1,024 characters. The transaction takes effect at most once: a repeated call returns the stored result
   * without running the callback, and a concurrent one waits for the first. The result must be plain data of at most 256 KiB. A missing
   * header, `undefined` or `null`, means no key. An array is refused: the type only accepts Node's headers.
   *
   * @example
   * import type { IncomingMessage } from 'node:http'
   *
   * function book(request: IncomingMessage, user: string): Promise<{ seat: number }> {
   *   return concordat.transaction({ key: request.headers['idempotency-key'], scope: `book:${user}` }, async () => {
   *     await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
   *     return { seat: 7 }
   *   })
   * }
   */
  readonly key?: string | readonly string[] | null | undefined
  /** Required with a key: who calls, and for what. Calls with different scopes never share a result. A repeat must have the same one. */
  readonly scope?: string | undefined
  /** Identifies the request, for example its body. A call whose key was committed with another fingerprint throws KeyReusedError. */
  readonly fingerprint?: string | undefined
  /** The database that keeps this key, instead of `keys.home`. A key is unique only within its home, so a repeat must name the same one. */
  readonly keyHome?: AnyResource<unknown> | undefined
}
