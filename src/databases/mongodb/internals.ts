// The private members of the mongodb driver that Concordat uses, except for the `owner` of a guarded session.
import { ambientTransaction, DriverMissingError, type Method, mayUseInternals, refuse } from '../sql/index.ts'
import { MONITOR, WRITES } from './command-monitor.ts'
import { forDriver, type MongoClientShape } from './driver.ts'

interface Server {
  readonly description: { readonly address: string }
}

interface Operation {
  readonly session?: { readonly client: object }
  readonly commandName: string
  readonly ns: { readonly db: string }
  readonly hasWriteStage?: boolean
}

/** The connected clients of participants, with their names. */
const participants = new Map<MongoClientShape, string>()

/** By the session as the driver sees it. */
const gates = new WeakMap<object, FirstCommandGate>()
const gatedServers = new WeakSet<object>()

/**
 * Holds back the commands of a session until one has succeeded.
 *
 * The first command starts the transaction on the server. A parallel one uses another connection, and would start it again or arrive
 * too early. Later commands need no gate, because the server runs those of one session in turn.
 */
export class FirstCommandGate {
  #state: 'unstarted' | Promise<void> | 'started' = 'unstarted'
  #held = 0

  constructor(session: object) {
    gates.set(session, this)
  }

  /** Whether a command that had to wait has not ended yet. */
  get isHolding(): boolean {
    return this.#held > 0
  }

  pass<T>(send: () => Promise<T>): Promise<T> {
    if (this.#state === 'started') return send()
    return this.#state === 'unstarted' ? this.#start(send) : this.#hold(this.#state, send)
  }

  async #start<T>(send: () => Promise<T>): Promise<T> {
    const answered = Promise.withResolvers<void>()
    this.#state = answered.promise
    try {
      const reply = await send()
      this.#state = 'started'
      return reply
    } catch (error) {
      // The driver may have refused the command without sending it.
      this.#state = 'unstarted'
      throw error
    } finally {
      answered.resolve()
    }
  }

  async #hold<T>(first: Promise<void>, send: () => Promise<T>): Promise<T> {
    this.#held += 1
    try {
      await first
      return await this.pass(send)
    } finally {
      this.#held -= 1
    }
  }
}

/**
 * Sends the commands of a connected client through their gates. The driver has no public hook that can delay a command, so this replaces
 * its private `Server.prototype.command`. Without that, parallel first operations abort their transaction, and the writes of other clients
 * go unnoticed.
 */
export async function watchServers(client: MongoClientShape, name: string): Promise<void> {
  const version = versionIn(await Object(client.options).metadata)
  if (!mayUseInternals(version, [6, 19, 99], [7, 0, 99], [8, 0, 99])) return
  for (const each of participants.keys()) if (serversOf(each) === undefined) participants.delete(each)
  participants.set(client, name)
  const [server] = serversOf(client)?.values() ?? []
  const prototype = Object.getPrototypeOf(server ?? {}) as { command?: Method }
  const { command } = prototype
  if (typeof command !== 'function' || gatedServers.has(prototype)) return
  gatedServers.add(prototype)
  prototype.command = function (this: Server, operation: Operation, ...rest: unknown[]) {
    const refusal = refuseOtherClient(this, operation)
    if (refusal !== undefined) return Promise.reject(forDriver(refusal))
    const gate = gates.get(operation.session!)
    const send = (): Promise<unknown> => command.call(this, operation, ...rest) as Promise<unknown>
    return gate === undefined ? send() : gate.pass(send)
  }
}

/** By address. Undefined unless the client is connected. */
function serversOf(client: object): ReadonlyMap<string, Server> | undefined {
  const servers: unknown = Object(client).topology?.s?.servers
  return Object(servers).has ? (servers as Map<string, Server>) : undefined
}

/** P10: only a branch writes to the database that a participant's URL names. */
function refuseOtherClient(server: Server, { session, commandName, ns, hasWriteStage }: Operation): Error | undefined {
  const tx = ambientTransaction()
  if (tx === undefined || !session || MONITOR in session.client || !(WRITES.test(commandName) || hasWriteStage))
    return undefined
  for (const [client, name] of participants) {
    if (!serversOf(client)?.has(server.description.address) || client.db().databaseName !== ns.db) continue
    const advice = 'Use the client that mongodb() got, or, if this is intended, run the operation in outside(() => …).'
    return refuse(`${commandName} in "${name}" uses another MongoClient, so it would commit on its own. ${advice}`, tx)
  }
  return undefined
}

/**
 * Earlier drivers send their commands past the gates, and some in the async context of another caller. Their metadata names the version
 * in a bundle too.
 *
 * @throws DriverMissingError
 */
export function assertSupportedDriver({ options }: MongoClientShape): void {
  const version = versionIn(Object(options).metadata)
  if (/^(?:[0-5]|6\.(?:\d|1[0-8]))\./.test(version))
    throw new DriverMissingError(
      `Concordat needs version 6.19 or later of the mongodb driver, but got ${version}. ` +
        'Run "npm install mongodb@8", or "npm install mongoose@9" if the client is that of Mongoose',
    )
}

/** The client's metadata is a promise from version 7 on. Mongoose appends its own version after a `|`. */
function versionIn(metadata?: { readonly driver?: { readonly version?: string } }): string {
  return metadata?.driver?.version?.split('|')[0] ?? ''
}
