import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { armFromEnvironment } from '../../src/operator/cli/serve/armed-failpoint.ts'
import { joining } from '../../src/participant/joining/index.ts'
import { type BankUrls, openBanks } from '../support/banks.support.ts'
import { SECRET } from './messages.ts'

/** What the stage tells a service that stands in front of the bank `south`. Calls to it join their callers' transactions. */
export interface JoinedServiceOrders {
  readonly coordinators: readonly string[]
  readonly clusterId: string
  readonly banks: BankUrls
  readonly port: number
}

/** What a call asks for. */
export interface Booking {
  readonly account: number
  readonly delta: number
}

armFromEnvironment(process.env, console.error)
const { coordinators, clusterId, banks, port } = JSON.parse(process.argv[2] ?? '') as JoinedServiceOrders
const south = openBanks(banks).find(({ name }) => name === 'south')!
const joins = await joining({ coordinators, cluster: clusterId, secret: SECRET, resources: [south.resource] })

const server = createServer(
  joins.node(async (request, response) => {
    const tx = joins.transaction(request)
    if (tx === undefined) {
      response.end(JSON.stringify(Array.from({ length: joins.openCount }, () => ({ state: 'open' }))))
      return
    }
    try {
      const { account, delta } = (await json(request)) as Booking
      await south.book(tx, tx.txid, account, delta)
      response.end()
    } catch (error) {
      response.writeHead(409).end(String(error))
    }
  }),
)
server.listen(port, '127.0.0.1')
