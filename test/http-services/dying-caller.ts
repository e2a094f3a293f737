import pg from 'pg'
import { Concordat, service } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'

/** What a test tells an application that calls some services in one transaction, and that the test kills. */
export interface CallerOrders {
  readonly ordersUrl: string
  readonly secret: string
  readonly services: readonly { readonly name: string; readonly url: string }[]
  readonly request: object
}

const { ordersUrl, secret, services, request } = JSON.parse(process.argv[2] ?? '') as CallerOrders
const decideIn = postgres(new pg.Pool({ connectionString: ordersUrl }), { name: 'orders' })
const resources = services.map(({ name, url }) => service(name, { url: `${url}/concordat` }))

await new Concordat({ decideIn, resources, secret, create: true }).transaction(async (tx) => {
  for (const { name, url } of services) {
    const branch = await tx.enlist(service(name))
    await fetch(`${url}/charge`, { method: 'POST', headers: branch.headers(), body: JSON.stringify(request) })
  }
})
