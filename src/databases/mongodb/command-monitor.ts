import { ambientTransaction, atPlace, callSite } from '../sql/index.ts'
import { type Document, type MongoClientShape, type MongoSessionShape, writeErrorOf } from './driver.ts'

/** The fields of the driver's three command events that this file uses. */
interface CommandEvent {
  readonly requestId: number
  readonly databaseName: string
  readonly commandName: string
  readonly command: Document
  readonly reply: Document
  readonly failure: Error
}

/** Called when a command of a session is sent. @returns what to call when it has ended */
export type CommandListener = () => (failure: Error | undefined) => void

/** The commands that read or write documents. Others, such as `createIndexes`, rarely belong in a transaction. */
const OPERATIONS = new Set('insert update delete findAndModify bulkWrite find aggregate count distinct'.split(' '))

/** Maximum number of code lines to warn about. */
const WARNED_MAX = 1_000

/** Tells each branch about the commands of its session, and warns about operations in a transaction that lack the session. */
export class CommandMonitor {
  static readonly #monitors = new WeakMap<MongoClientShape, CommandMonitor>()

  readonly #resource: string
  /** By session id. */
  readonly #listeners = new Map<string, CommandListener>()
  /** By request id. */
  readonly #running = new Map<number, ReturnType<CommandListener>>()
  readonly #warned = new Set<string>()

  private constructor(client: MongoClientShape, resource: string) {
    this.#resource = resource
    client.on('commandStarted', (event: CommandEvent) => this.#started(event))
    client.on('commandSucceeded', ({ requestId, reply }: CommandEvent) => this.#take(requestId)?.(writeErrorOf(reply)))
    client.on('commandFailed', ({ requestId, failure }: CommandEvent) => this.#take(requestId)?.(failure))
  }

  /** One for each client, however often a hot reload wraps it. */
  static of(client: MongoClientShape, resource: string): CommandMonitor {
    const monitor = CommandMonitor.#monitors.get(client) ?? new CommandMonitor(client, resource)
    CommandMonitor.#monitors.set(client, monitor)
    return monitor
  }

  /** @returns a function that stops reporting new commands */
  watch(session: MongoSessionShape, listener: CommandListener): () => void {
    const id = idOf(session.id)
    this.#listeners.set(id, listener)
    return () => void (this.#listeners.get(id) === listener && this.#listeners.delete(id))
  }

  #started(event: CommandEvent): void {
    const listener = this.#listeners.size === 0 ? undefined : this.#listeners.get(idOf(event.command.lsid))
    if (listener !== undefined) this.#running.set(event.requestId, listener())
    else if (OPERATIONS.has(event.commandName)) this.#warnInTransaction(event)
  }

  #take(requestId: number): ReturnType<CommandListener> | undefined {
    const ended = this.#running.get(requestId)
    this.#running.delete(requestId)
    return ended
  }

  /** The driver emits the event in the async context of the operation. */
  #warnInTransaction({ databaseName, commandName, command }: CommandEvent): void {
    const tx = ambientTransaction()
    if (tx === undefined || this.#warned.size >= WARNED_MAX) return
    const collection = command[commandName]
    const target = typeof collection === 'string' ? `${databaseName}.${collection}` : databaseName
    const place = atPlace(callSite())
    if (this.#warned.has(`${target}${place}`)) return
    this.#warned.add(`${target}${place}`)
    process.emitWarning(
      `${commandName} on ${target} in "${this.#resource}" ran in transaction ${tx.txid} without its session${place}: that work is not ` +
        'part of the transaction, stays when it is rolled back, and may wait for its locks. Pass the session that tx.enlist() or ' +
        'sessionOptions() returns, or, if this is intended, run the operation in outside(() => …).',
      { type: 'ConcordatWarning' },
    )
  }
}

function idOf(lsid: unknown): string {
  return (lsid as { id?: { toString(encoding: 'hex'): string } } | undefined)?.id?.toString('hex') ?? ''
}
