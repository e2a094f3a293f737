import { Prng } from '../../../src/base/index.ts'
import { type ProcessPlan, ServerProcess } from '../../../src/demo/local-fleet/index.ts'
import type { Database } from '../../../test/isolation/database.support.ts'
import { OWNERS, SERVICES, type ServiceName, type ServiceOrder, type ServiceUrls } from '../workloads/checkout-model.ts'
import type { Fact } from '../workloads/checks.ts'
import { PLAIN_ENVIRONMENT } from './applications.ts'
import { Balancer, MISHAPS, type Mishap } from './balancer.ts'
import { urlsFor } from './databases.ts'
import type { Network } from './network.ts'

const REPLICAS = 2

export interface ServicesPlan extends Pick<ServiceOrder, 'variant'>, Pick<ProcessPlan, 'onUnexpectedEnd'> {
  /** Node's flags, and the program. */
  readonly program: readonly string[]
  readonly logFile: string
  /** Of the `OWNERS`. */
  readonly databases: readonly Database[]
  readonly network: Network
  readonly seed: number
}

export interface ServiceReplica {
  readonly service: ServiceName
  readonly process: ServerProcess
  /** Undefined while it is not listening. */
  port: number | undefined
}

/** The services of the checkouts. Each has two replicas behind a `Balancer`. */
export class Services {
  readonly replicas: ServiceReplica[] = []
  readonly #balancers: Balancer[] = []
  readonly #mishaps = new Map<string, number>()

  get isListening(): boolean {
    return this.replicas.every(({ port }) => port !== undefined)
  }

  get facts(): Fact[] {
    return [...this.#mishaps].sort()
  }

  /** Call `close` even if this fails. */
  async start({ program, databases, network, seed, variant, ...shared }: ServicesPlan): Promise<ServiceUrls> {
    const prng = new Prng(seed)
    const listening = SERVICES.map(async (service) => [service, await this.#balancerOf(service, prng).listen()])
    const services: ServiceUrls = Object.fromEntries(await Promise.all(listening))
    for (const service of SERVICES) {
      for (let number = 1; number <= REPLICAS; number++) {
        const name = `${service} ${number}`
        const [database] = await urlsFor(name, [databases[OWNERS.indexOf(service)]!], network)
        const order: ServiceOrder = { name: service, database: database!, services, variant }
        const onMessage = (port: number): void => {
          replica.port = port
        }
        const plan = { ...shared, name, args: [...program, JSON.stringify(order)], env: PLAIN_ENVIRONMENT, onMessage }
        const replica: ServiceReplica = { service, process: new ServerProcess(plan), port: undefined }
        this.replicas.push(replica)
        replica.process.start()
      }
    }
    return services
  }

  kill(replica: ServiceReplica): Promise<void> {
    replica.port = undefined
    return replica.process.kill()
  }

  /** See `Balancer.calm`. */
  async calm(): Promise<void> {
    await Promise.all(this.#balancers.map((balancer) => balancer.calm()))
  }

  async close(): Promise<void> {
    for (const balancer of this.#balancers) balancer.close()
    await Promise.all(this.replicas.map((replica) => this.kill(replica)))
  }

  #balancerOf(service: ServiceName, prng: Prng): Balancer {
    const ports = (): number[] => this.replicas.flatMap((each) => (each.service === service ? (each.port ?? []) : []))
    const onMishap = (mishap: Mishap, isCall: boolean): void => {
      const what = `${isCall ? 'calls' : 'requests to the endpoints'} ${MISHAPS[mishap]}`
      this.#mishaps.set(what, (this.#mishaps.get(what) ?? 0) + 1)
    }
    const balancer = new Balancer({ prng, ports, onMishap })
    this.#balancers.push(balancer)
    return balancer
  }
}
