// A gRPC service that the test kills: it writes an entry, and answers only if the request says so.
import grpc from '@grpc/grpc-js'
import { joining } from 'concordat/joining'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const { coordinators, cluster, secret, url } = JSON.parse(process.argv[2])
const stock = postgres(new pg.Pool({ connectionString: url }), { name: 'stock' })
const joins = await joining({ coordinators, cluster, secret, resources: [stock] })

async function note(call, respond) {
  const { error, report } = await joins.run(call.metadata.get('concordat-tx'), async () => {
    await stock.query('insert into entries values ($1)', [call.request])
    console.log('written')
    if (call.request === 'hang') await new Promise(() => {})
  })
  const trailers = new grpc.Metadata()
  trailers.set('concordat-joined', report)
  respond(error ?? null, 'noted', trailers)
}

const server = new grpc.Server()
server.register('/Stock/Note', note, Buffer.from, String, 'unary')
server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_, port) => console.log(`listens on ${port}`))
