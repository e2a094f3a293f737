import type { Clock } from '../../src/base/index.ts'
import { ConnectFailedError } from '../../src/protocol/wire/errors.ts'
import type {
  ByteStream,
  ConnectOptions,
  ListenOptions,
  Network,
  NetworkListener,
  StreamHandlers,
} from '../../src/protocol/wire/network.ts'

export interface MemoryNetworkOptions {
  /** The delay of each chunk, by `clock`. Without a clock, chunks arrive within the same turn. */
  readonly delayMs?: number
  readonly clock?: Clock
}

/** A network inside the process, for tests. Ports name listeners; hosts are ignored. */
export interface MemoryNetwork extends Network {
  /**
   * Cuts the connection to this listener: connects hang, and bytes wait in both directions, without an error, as in a
   * real network.
   */
  cut(port: number): void
  /** Repairs the connection: waiting bytes are delivered. */
  heal(port: number): void
  /** Breaks every stream to this listener with an error at both ends. */
  reset(port: number): void
}

/** Makes a separate network; listeners of different networks do not see each other. */
export function memoryNetwork(options: MemoryNetworkOptions = {}): MemoryNetwork {
  return new MemoryWorld(options)
}

class MemoryWorld implements MemoryNetwork {
  readonly #options: MemoryNetworkOptions
  readonly #listeners = new Map<number, (stream: ByteStream) => void>()
  readonly #routes = new Map<number, Route>()
  #nextPort = 1

  constructor(options: MemoryNetworkOptions) {
    this.#options = options
  }

  listen(options: ListenOptions, onStream: (stream: ByteStream) => void): Promise<NetworkListener> {
    while (this.#listeners.has(this.#nextPort)) this.#nextPort += 1
    const port = options.port === 0 ? this.#nextPort : options.port
    if (this.#listeners.has(port)) {
      return Promise.reject(new ConnectFailedError(`cannot listen on port ${port}: it is in use`))
    }
    this.#listeners.set(port, onStream)
    return Promise.resolve({
      port,
      close: () => {
        this.#listeners.delete(port)
        return Promise.resolve()
      },
    })
  }

  connect({ port, signal }: ConnectOptions): Promise<ByteStream> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) return reject(signal.reason)
      signal?.addEventListener('abort', () => reject(signal.reason), { once: true })
      this.#route(port).deliver(() => {
        if (signal?.aborted === true) return
        const onStream = this.#listeners.get(port)
        if (onStream === undefined)
          return reject(new ConnectFailedError(`cannot connect to port ${port}: nothing listens there`))
        const [near, far] = pair(this.#route(port))
        onStream(far)
        resolve(near)
      })
    })
  }

  cut(port: number): void {
    this.#route(port).cut()
  }

  heal(port: number): void {
    this.#route(port).heal()
  }

  reset(port: number): void {
    this.#route(port).reset()
  }

  #route(port: number): Route {
    const known = this.#routes.get(port)
    if (known !== undefined) return known
    const route = new Route(this.#options)
    this.#routes.set(port, route)
    return route
  }
}

/** Delivers everything to and from one listener, in order. */
class Route {
  readonly streams = new Set<MemoryStream>()
  readonly #options: MemoryNetworkOptions
  #waiting: (() => void)[] = []
  #whole = true

  constructor(options: MemoryNetworkOptions) {
    this.#options = options
  }

  deliver(parcel: () => void): void {
    const { clock, delayMs = 0 } = this.#options
    const arrive = () => {
      this.#waiting.push(parcel)
      this.#flush()
    }
    if (clock === undefined) queueMicrotask(arrive)
    else clock.after(delayMs, arrive)
  }

  cut(): void {
    this.#whole = false
  }

  heal(): void {
    this.#whole = true
    this.#flush()
  }

  reset(): void {
    this.#waiting = []
    for (const stream of [...this.streams]) stream.end(new Error('the connection was reset'))
  }

  #flush(): void {
    while (this.#whole && this.#waiting.length > 0) this.#waiting.shift()!()
  }
}

function pair(route: Route): [MemoryStream, MemoryStream] {
  const near = new MemoryStream(route, 'memory:listener')
  const far = new MemoryStream(route, 'memory:dialer')
  near.peer = far
  far.peer = near
  return [near, far]
}

class MemoryStream implements ByteStream {
  readonly remoteAddress: string
  readonly certificateName = undefined
  peer: MemoryStream | undefined
  readonly #route: Route
  #handlers: StreamHandlers | undefined
  #early: Buffer[] = []
  #bytesQueued = 0
  #started = false
  #open = true
  #closing = false
  #reason: Error | undefined

  constructor(route: Route, remoteAddress: string) {
    this.#route = route
    this.remoteAddress = remoteAddress
    route.streams.add(this)
  }

  get bytesQueued(): number {
    return this.#bytesQueued
  }

  receive(handlers: StreamHandlers): void {
    const first = this.#handlers === undefined
    this.#handlers = handlers
    if (!first) return
    queueMicrotask(() => {
      this.#started = true
      for (let chunk = this.#early.shift(); chunk !== undefined; chunk = this.#early.shift())
        this.#handlers?.onData(chunk)
      if (!this.#open) this.#handlers?.onClose(this.#reason)
    })
  }

  write(buffer: Buffer): boolean {
    if (!this.#open || this.#closing) return false
    this.#bytesQueued += buffer.length
    this.#route.deliver(() => {
      this.#bytesQueued -= buffer.length
      this.peer?.arrive(buffer)
      if (this.#bytesQueued === 0) this.#handlers?.onDrain?.()
    })
    return true
  }

  close(): void {
    if (this.#closing || !this.#open) return
    this.#closing = true
    this.#route.deliver(() => {
      this.peer?.end(undefined)
      this.end(undefined)
    })
  }

  destroy(): void {
    if (!this.#open) return
    const { peer } = this
    this.#route.deliver(() => peer?.end(undefined))
    queueMicrotask(() => this.end(undefined))
  }

  /** Bytes from the other end. */
  arrive(chunk: Buffer): void {
    if (!this.#open) return
    if (this.#started) this.#handlers?.onData(chunk)
    else this.#early.push(chunk)
  }

  /** The stream is over. */
  end(error: Error | undefined): void {
    if (!this.#open) return
    this.#open = false
    this.#reason = error
    this.#route.streams.delete(this)
    if (this.#started) this.#handlers?.onClose(error)
  }
}
