// What the callers, the services and the harness of the checkouts agree on.
import type { Variant } from '../journal.ts'

/** The callers call `stock` and `payments`, which calls `ledger`. */
export const SERVICES = ['stock', 'payments', 'ledger'] as const
export type ServiceName = (typeof SERVICES)[number]

/** The address of each service's load balancer. */
export type ServiceUrls = Readonly<Record<ServiceName, string>>

/** The owners of the databases, in their order. */
export const OWNERS = ['orders', ...SERVICES] as const

export const SECRET = 'the secret of this test system'
/** Few, so that checkouts wait for each other, and for the branches of killed processes. */
export const ITEMS = 40

/** What a service process is started with. */
export interface ServiceOrder {
  readonly name: ServiceName
  readonly database: string
  readonly services: ServiceUrls
  readonly variant: Variant | undefined
}

/** The body of a call. An execution is one run of a request's callback, and has an id of its own. */
export interface Checkout {
  readonly execution: string
  readonly request: string
  readonly item: number
  /** Makes `payments` fail after it has called `ledger`. */
  readonly isDeclined?: boolean
}
