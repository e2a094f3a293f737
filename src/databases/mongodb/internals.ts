// The private members of the mongodb driver that Concordat uses, except for the `owner` of a guarded session.
import { type Method, mayUseInternals } from '../sql/index.ts'
import type { MongoClientShape, MongoSessionShape } from './driver.ts'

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
 * its private `Server.prototype.command`. Without that, parallel first operations abort their transaction.
 */
export async function installGates(client: MongoClientShape): Promise<void> {
  const version = versionIn(await Object(client.options).metadata)
  if (!mayUseInternals(version, [6, 0, 99], [7, 0, 99], [8, 0, 99])) return
  const takesCallback = usesCallbacks(client)
  const { topology } = client as { readonly topology?: { readonly s?: { readonly servers?: unknown } } }
  const [server] = Object(topology?.s?.servers).values?.() ?? []
  const prototype = Object.getPrototypeOf(server ?? {}) as { command?: Method }
  const { command } = prototype
  if (typeof command !== 'function' || gatedServers.has(prototype)) return
  gatedServers.add(prototype)
  prototype.command = function (this: unknown, ...args: unknown[]) {
    // The arguments are `(namespace, command, options)`, and in later versions `(operation)`.
    const gate = gateOf(args[2]) ?? gateOf(args[0])
    if (gate === undefined) return command.apply(this, args)
    if (!takesCallback) return gate.pass(() => command.apply(this, args) as Promise<unknown>)
    const callback = args[3] as Method
    const { session } = args[2] as { readonly session: MongoSessionShape }
    const options = { ...(args[2] as object), session: withoutThrowing(session) }
    const send = (): Promise<unknown> =>
      new Promise((resolve, reject) =>
        command.call(this, args[0], args[1], options, (error: unknown, reply: unknown) =>
          error ? reject(error) : resolve(reply),
        ),
      )
    return void gate.pass(send).then((reply) => callback(undefined, reply), callback)
  }
}

/**
 * A guarded session refuses a late command by throwing. Before version 6.4 that would happen in a callback of the pool, end the process
 * or stall the pool for good. This session appears to have ended instead, which the driver checks just before it sends.
 */
function withoutThrowing(session: MongoSessionShape): MongoSessionShape {
  const ask = (): boolean | 'refused' => {
    try {
      return session.inTransaction()
    } catch {
      return 'refused'
    }
  }
  return new Proxy(session, {
    get(target, key, receiver) {
      if (key === 'hasEnded') return target.hasEnded === true || ask() === 'refused'
      return key === 'inTransaction' ? () => ask() !== false : Reflect.get(target, key, receiver)
    },
  })
}

/** True before version 6.4, whose pool may therefore send a command in the async context of another caller. */
export function usesCallbacks({ options }: MongoClientShape): boolean {
  return /^6\.[0-3]\./.test(versionIn(Object(options).metadata))
}

/** The client's metadata is a promise from version 7 on. Mongoose appends its own version after a `|`. */
function versionIn(metadata?: { readonly driver?: { readonly version?: string } }): string {
  return metadata?.driver?.version?.split('|')[0] ?? ''
}

function gateOf(argument: unknown): FirstCommandGate | undefined {
  return gates.get((argument as { readonly session: object } | undefined)?.session as object)
}
