import type { Gid, Txid } from '../../../base/index.ts'
import { callbackOf, withCallback } from '../context/callbacks.ts'
import { ambience } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import type { Statement, StatementQueue } from './statement-queue.ts'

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
  /** False for a read that leaves something behind, such as a cursor, which another sender's rollback would remove. */
  readonly isGuest?: false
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

/** The gate of the session that `tx.enlist` returns. It has no nested transactions. */
export function sessionGate<Client>(lendable: Lendable<Client>, commandsOf: CommandsOf): StatementGate<Client> {
  const { client, queue } = lendable
  const run = (call: Call<Client>): Promise<unknown> => {
    const refusal = refuseForeignWrite(queue.resource, queue.gid)
    return refusal
      ? Promise.reject(refusal)
      : queue.run(
          statementOf(call, () => call.send(client), commandsOf),
          lendable,
        )
  }
  return { lendable, run }
}

/** A call, as the queue takes it. */
export function statementOf(
  { text, withValues, isStream, isExtended, isGuest }: Call<never>,
  send: () => unknown,
  commandsOf: CommandsOf,
): Statement<unknown> {
  return {
    text,
    withValues,
    isExtended,
    isGuest,
    send,
    commandsOf: (result) => (isStream ? [] : commandsOf(result, text)),
  }
}

/** Concordat's own savepoint statements, which take one turn. */
export function savepointStatements(statements: readonly string[], send: () => Promise<unknown>): Statement<unknown> {
  return { text: statements.join('; '), send, commandsOf: () => statements.map((text) => text.split(' ', 1)[0]!) }
}

/**
 * P10: a handle belongs to one attempt. Code without a running transaction may use it, because a library may have lost the context.
 *
 * @param owner the handle's branch, or its transaction
 * @returns the error for its use in another transaction, or in `outside()`
 */
export function refuseForeignWrite(participant: string, owner: Gid | Txid): Error | undefined {
  const caller = ambience()
  if (caller === 'outside') {
    const what = `this connection to "${participant}" belongs to a transaction, and would roll back with it`
    return refuse(`${what}; take a new one inside outside(() => …)`, 'nothing')
  }
  if (caller?.transaction === undefined || owner.includes(caller.txid)) return undefined
  const what = `this connection to "${participant}" belongs to another transaction, and would not commit with this one`
  return refuse(`${what}; take a new one, or begin a new transaction of the ORM`, caller)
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
