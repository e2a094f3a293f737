import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { SagaCompensatedError, SagaPendingError } from 'concordat/saga'
import { close, events, workflows } from './db.ts'
import { type Order, placeOrder } from './place-order.ts'

const server = createServer(async (request, response) => {
  try {
    const { id, item, card } = (await json(request)) as Order & { id: string }
    response.end(`${await placeOrder.run(id, { item, card })}\n`)
  } catch (error) {
    const status = error instanceof SagaCompensatedError ? 409 : error instanceof SagaPendingError ? 202 : 500
    response.writeHead(status).end(`${(error as Error).message}\n`)
  }
})

await workflows.start() // runs sagas, including those that a dead replica left unfinished
await events.start() // publishes messages; one replica does so at a time
server.listen(Number(process.env.PORT), '127.0.0.1', () => console.log(`listening on ${process.env.PORT}`))

process.once('SIGTERM', () => server.close(close))
