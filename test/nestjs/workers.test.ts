import { Module } from '@nestjs/common'
import pg from 'pg'
import { expect, test } from 'vitest'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Outbox, WaitingMessage } from '../../src/exports/messages.ts'
import { ConcordatModule, OUTBOX, SAGAS } from '../../src/exports/nestjs.ts'
import type { SagaDefinition, Sagas } from '../../src/exports/saga.ts'
import { failure, testServers } from '../support/fixtures.support.ts'
import { startApplication } from './application.support.ts'

test('sagas and the outbox use providers, start with the application, and stop before it', {
  tags: ['slow'],
}, async () => {
  const server = await testServers().startPostgres()
  const pool = new pg.Pool({ connectionString: server.url() })
  const flights = postgres(pool, { name: 'flights' })
  const events: string[] = []
  const [publishing, stopping] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  class Broker {
    onModuleInit = () => events.push('connected')
    onApplicationShutdown = () => events.push('disconnected')
    async publish([message]: readonly WaitingMessage[]): Promise<void> {
      publishing.resolve()
      await stopping.promise
      await pool.query('select pg_sleep(0.05)')
      events.push(`published ${message!.topic}`)
    }
  }
  class BrokerModule {}
  Module({ providers: [Broker], exports: [Broker] })(BrokerModule)
  const module = ConcordatModule.forRoot({
    decideIn: flights,
    create: true,
    closePools: true,
    sagas: { name: 'test' },
    outbox: {
      imports: [BrokerModule],
      inject: [Broker],
      useFactory: (broker: Broker) => ({
        name: 'trips',
        publish: Object.assign(broker.publish, { close: () => events.push('closed') }),
      }),
    },
  })
  const define = (sagas: Sagas, outbox: Outbox, database: unknown) => {
    expect(database).toBe(flights)
    return sagas.define('book', (saga, topic: string) => saga.step('send', () => outbox.send({ topic, value: 1 })))
  }
  const trips = { provide: 'trips', inject: [SAGAS, OUTBOX, 'concordat participant flights'], useFactory: define }
  // The root module is destroyed first. Whether the broker's module precedes Concordat's depends on the version of NestJS.
  const shutdown = { provide: 'shutdown', useValue: { onModuleDestroy: () => stopping.resolve() } }
  const application = await startApplication({ imports: [module], providers: [trips, shutdown] })

  await application.get<SagaDefinition<string, string>>('trips').run('trip-1', 'booked')
  await publishing.promise
  await application.close()
  expect([events, pool.ended]).toEqual([['connected', 'published booked', 'closed', 'disconnected'], true])
  await application.close()
})

test('options of workers in the result of useFactory are refused, because they would be ignored', async () => {
  const useFactory = () => ({ coordinators: '127.0.0.1:1', sagas: { name: 'test' } })
  const error = await failure(startApplication({ imports: [ConcordatModule.forRootAsync({ useFactory })] }))
  expect(error.message).toContain('beside useFactory')
})
