import {
  type ByteStream,
  ConnectFailedError,
  type ConnectOptions,
  type Network,
} from '../../../src/protocol/wire/index.ts'

// Every fleet of a run is configured with the same addresses, 127.0.x.y, as in separate namespaces of one cluster. The
// machines of fleet n really are at 127.n.x.y.

/** The real address of a configured host. */
export function hostIn(subnet: number, host: string): string {
  return host.replace(/^127\.0\./, `127.${subnet}.`)
}

/** The network as a process of one subnet sees it. */
export function networkIn(subnet: number, network: Network): Network {
  if (subnet === 0) return network
  return {
    listen: (options, onStream) => network.listen({ ...options, host: hostIn(subnet, options.host) }, onStream),
    connect: (options) => network.connect({ ...options, host: hostIn(subnet, options.host) }),
  }
}

/** A client's network behind a load balancer that can be pointed at another subnet. */
export class SwitchedNetwork implements Network {
  readonly listen: Network['listen']
  readonly #network: Network
  #subnet: number
  #streams: ByteStream[] = []

  constructor(network: Network, subnet: number) {
    this.listen = network.listen
    this.#network = network
    this.#subnet = subnet
  }

  async connect(options: ConnectOptions): Promise<ByteStream> {
    const subnet = this.#subnet
    const stream = await networkIn(subnet, this.#network).connect(options)
    if (subnet !== this.#subnet) {
      stream.destroy()
      throw new ConnectFailedError(`cannot connect to ${options.host}: the load balancer was switched`)
    }
    this.#streams.push(stream)
    return stream
  }

  /** Breaks all connections. Call it in a task of the client's process. */
  switchTo(subnet: number): void {
    this.#subnet = subnet
    for (const stream of this.#streams.splice(0)) stream.destroy()
  }
}
