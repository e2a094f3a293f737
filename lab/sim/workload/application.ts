import { type ClusterId, parseAddress, silentLogger } from '../../../src/base/index.ts'
import { RemoteCoordinators } from '../../../src/client/index.ts'
import type { Network } from '../../../src/protocol/wire/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Victim } from '../kernel/workload.ts'
import type { Workload } from './workload.ts'

/** How a client reaches the coordinators. */
interface Route {
  readonly addresses: readonly string[]
  readonly network: Network
}

/** A program of a workload. The object survives the deaths of its process, so its fields stand for the program's disk. */
export abstract class Application implements Victim {
  readonly kind = 'application'
  readonly name: string
  readonly host: string
  protected readonly workload: Workload

  constructor(workload: Workload, name: string, host: string) {
    this.workload = workload
    this.name = name
    this.host = host
  }

  /** One run of the process. */
  protected abstract main(process: Process): void | Promise<void>

  start(): void {
    const { name, host } = this
    const { world } = this.workload
    if (world.process(name) === undefined) world.spawn({ name, host, main: (process) => this.main(process) })
  }

  /** The production client's connections to the coordinators. */
  protected connect(process: Process, clusterId: ClusterId | undefined, route?: Route): RemoteCoordinators {
    const { addresses, network } = route ?? { addresses: this.workload.fleet.addresses, network: process.network }
    return new RemoteCoordinators({
      addresses: addresses.map((address) => parseAddress(address)!),
      tls: undefined,
      name: this.name,
      clusterId,
      network,
      clock: process.clock,
      random: () => process.random.uint32() / 2 ** 32,
      logger: { ...silentLogger, warn: (details, message) => this.#warned(details, message) },
    })
  }

  /** The coordinators know every database of a run, so a warning about an unknown one is a mistake. */
  #warned(details: object, message: string): void {
    if ('configured' in details) this.workload.world.fail('configuration', `${this.name} is warned: ${message}`)
  }
}
