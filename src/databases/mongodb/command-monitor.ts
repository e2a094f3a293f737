import type { Gid } from '../../base/index.ts'
import { ambientTransaction, atPlace, callSite, refuse, refuseForeignWrite, warnOnce } from '../sql/index.ts'
import {
  type Document,
  forDriver,
  idOf,
  type MongoClientShape,
  type MongoSessionShape,
  writeErrorOf,
} from './driver.ts'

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

interface WatchedBranch {
  readonly listener: CommandListener
  readonly gid: Gid
  /** The namespaces that it has changed. */
  readonly written: Set<string>
}

/** The commands that change or read documents. Mongoose sends others, such as `createIndexes`, at a model's first use. */
export const WRITES = /^(?:insert|update|delete|findAndModify|bulkWrite|drop|dropDatabase|renameCollection|applyOps)$/i
const READS = /^(?:find|aggregate|count|distinct|mapReduce)$/i

const ADVICE =
  'Pass the session that tx.enlist() or sessionOptions() returns, or, if this is intended, run the operation in outside(() => …).'

/** Two copies of this package share a client's monitor, or each would take the other's sessions for the application's. */
export const MONITOR = Symbol.for('concordat.commandMonitor.1')

/** Tells each branch about the commands of its session, and detects operations in a transaction that lack the session. */
export class CommandMonitor {
  readonly #resource: string
  /** By session id. */
  readonly #listeners = new Map<string, WatchedBranch>()
  /** By request id. */
  readonly #running = new Map<number, ReturnType<CommandListener>>()

  private constructor(client: MongoClientShape, resource: string) {
    this.#resource = resource
    client.on('commandStarted', (event: CommandEvent) => this.#started(event))
    client.on('commandSucceeded', ({ requestId, reply }: CommandEvent) => this.#take(requestId)?.(writeErrorOf(reply)))
    client.on('commandFailed', ({ requestId, failure }: CommandEvent) => this.#take(requestId)?.(failure))
  }

  /** One for each client, however often a hot reload wraps it. */
  static of(client: MongoClientShape, resource: string): CommandMonitor {
    if (!(MONITOR in client)) Object.defineProperty(client, MONITOR, { value: new CommandMonitor(client, resource) })
    return Reflect.get(client, MONITOR)
  }

  /** @returns a function that stops reporting new commands */
  watch(session: MongoSessionShape, listener: CommandListener, gid: Gid): () => void {
    const id = idOf(session.id)
    this.#listeners.set(id, { listener, gid, written: new Set() })
    return () => void (this.#listeners.get(id)?.listener === listener && this.#listeners.delete(id))
  }

  #started(event: CommandEvent): void {
    const branch = this.#listeners.size === 0 ? undefined : this.#listeners.get(idOf(event.command.lsid))
    if (branch === undefined) return this.#checkWithoutSession(event)
    const refusal = isWrite(event) && refuseForeignWrite(this.#resource, branch.gid)
    if (refusal) throw forDriver(refusal)
    if (isWrite(event)) branch.written.add(targetOf(event))
    this.#running.set(event.requestId, branch.listener())
  }

  #take(requestId: number): ReturnType<CommandListener> | undefined {
    const ended = this.#running.get(requestId)
    this.#running.delete(requestId)
    return ended
  }

  /**
   * The driver emits the event in the async context of the operation, before it writes to the socket. An error that is
   * thrown here rejects the operation.
   */
  #checkWithoutSession(event: CommandEvent): void {
    const { commandName } = event
    const tx = ambientTransaction()
    if (tx === undefined || !(WRITES.test(commandName) || READS.test(commandName))) return
    const target = targetOf(event)
    const what = `${commandName} on ${target} in "${this.#resource}"`
    const isStale = this.#listeners.values().some(({ gid, written }) => gid.includes(tx.txid) && written.has(target))
    const harm = isWrite(event) ? 'commit on its own' : isStale && "miss the transaction's writes there"
    if (harm)
      throw forDriver(refuse(`${what} lacks the session of transaction ${tx.txid}, so it would ${harm}. ${ADVICE}`, tx))
    warnOnce(
      `${what} ran in a transaction without its session${atPlace(callSite())}, so it does not read from the transaction's snapshot. ${ADVICE}`,
    )
  }
}

function targetOf({ databaseName, commandName, command }: CommandEvent): string {
  const collection = command[commandName]
  return typeof collection === 'string' ? `${databaseName}.${collection}` : databaseName
}

/** An aggregation writes in its last stage, and `mapReduce` unless its output is inline. */
function isWrite({ commandName, command }: CommandEvent): boolean {
  const { pipeline, out } = command as { readonly pipeline?: readonly Document[]; readonly out?: Document }
  const last = Array.isArray(pipeline) ? pipeline.at(-1) : undefined
  return WRITES.test(commandName) || Boolean(last?.$out ?? last?.$merge ?? (out && !out.inline))
}
