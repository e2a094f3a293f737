import type { Gid, Txid } from '../../../base/index.ts'
import { callbackOf, withCallback } from '../context/callbacks.ts'
import { ambientTransaction } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import { warnOnce } from '../warn-once.ts'
import type { Sender, StatementQueue } from './statement-queue.ts'

/** The internals of a branch's session. */
export interface Lendable<Client = unknown> {
  /** The driver's own client. */
  readonly client: Client
  readonly queue: StatementQueue
  /** Sends SQL in `client`, during a turn of the queue. */
  send?(this: void, client: Client, sql: string): Promise<unknown>
  /** Absent if the database has no settings that end with a transaction. */
  readonly settings?: BranchSettings
}

/**
 * The key under which a branch and its session have their `Lendable`. With a WeakMap, each branch would survive young-generation
 * garbage collection.
 */
export const LENDABLE = Symbol('lendable')

/** The settings that the application makes in a branch. */
export interface BranchSettings {
  /** Called at the start of a nested transaction. */
  nested(): LocalSettings
}

/** The settings that a nested transaction makes until its end. The release of its savepoint does not end them. */
export interface LocalSettings {
  /** Records the present values of those that `call` changes. @returns undefined if there is nothing to wait for */
  before(call: Pick<Call<never>, 'text' | 'withValues'>): Promise<void> | undefined
  restore(): Promise<void>
}

/** One statement of the application. */
export interface Call<Client> {
  /** Its SQL, if that is known. */
  readonly text: string | undefined
  /** Returns the SQL with its parameters, as far as they name a setting or tell its values apart. It is never sent. */
  readonly withValues?: () => string
  /** Sends it in the driver's own client. */
  readonly send: (client: Client) => unknown
  /**
   * Whether `send` only hands it over: the driver queues later statements behind it, and its result goes to listeners.
   */
  readonly isStream?: boolean
  /** See `Statement`. */
  readonly isExtended?: boolean
}

/** The command tags of a result. @param text its SQL, if that is known */
export type CommandsOf = (result: unknown, text: string | undefined) => readonly string[]

/** Routes the statements of a connection view into its branch. */
export interface StatementGate<Client> {
  readonly lendable: Lendable<Client>
  /**
   * Sends the call in its turn, or a substitute such as SAVEPOINT for BEGIN. @throws what the driver throws, or a
   * refusal with nothing sent
   */
  run(call: Call<Client>): Promise<unknown>
}

/**
 * The gate of the session that `tx.enlist` returns. Released programs use that session inside of an ORM's nested transaction, so it waits
 * for one only under `strict`.
 */
export function sessionGate<Client>(
  lendable: Lendable<Client>,
  commandsOf: CommandsOf,
  sender?: Sender,
): StatementGate<Client> {
  const { client, queue } = lendable
  const run = (call: Call<Client>): Promise<unknown> => {
    const { text, withValues, send, isStream, isExtended } = call
    const refusal = refuseForeign(queue)
    if (refusal !== undefined) return Promise.reject(refusal)
    return queue.run(
      {
        text,
        withValues,
        isExtended,
        send: () => send(client),
        commandsOf: (result) => (isStream ? [] : commandsOf(result, text)),
      },
      sender ?? (ambientTransaction()?.isStrict === true ? lendable : 'guest'),
    )
  }
  return { lendable, run }
}

/** The error for a statement that a transaction sends on a connection of another one. */
export function refuseForeign(queue: StatementQueue): Error | undefined {
  const tx = ambientTransaction()
  if (tx?.transaction === undefined || queue.gid.includes(tx.txid)) return undefined
  const message = `this connection to "${queue.resource}" belongs to another transaction; take a new one, or begin a new transaction of the ORM`
  return refuse(message, tx)
}

/**
 * As `refuseForeign`, for a participant without SQL.
 *
 * @param owner the branch that gets the write, or its transaction
 */
export function refuseForeignWrite(participant: string, owner: Gid | Txid): Error | undefined {
  const tx = ambientTransaction()
  if (tx?.transaction === undefined || owner.includes(tx.txid)) return undefined
  const message = `this session of "${participant}" belongs to another transaction, so its write would not commit with this one; call tx.enlist() again`
  return tx.isStrict === true ? refuse(message, tx) : void warnOnce(message)
}

/**
 * Refuses a call of the connection's `method` as the driver would report an error: to the callback, if there is one.
 */
export function refuseCall(
  gate: Pick<StatementGate<unknown>, 'lendable'>,
  owner: string,
  method: string,
  args: readonly unknown[],
): unknown {
  const { queue } = gate.lendable
  const callback = callbackOf(args)
  if (callback === undefined) return queue.refuseCall(owner, method)
  return withCallback(callback, () => Promise.reject(queue.refuse(`${owner}.${method}()`)))
}
