// Start it with `npx tsx main.ts`, and FLIGHTS_URL and HOTELS_URL in the environment.
import 'reflect-metadata'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ConcordatModule } from 'concordat/nestjs'
import { postgres } from 'concordat/postgres'
import pg from 'pg'
import { Journal, Rooms, Trips } from './trips.ts'

const flights = postgres(new pg.Pool({ connectionString: process.env.FLIGHTS_URL }), { name: 'flights' })
const hotels = postgres(new pg.Pool({ connectionString: process.env.HOTELS_URL }), { name: 'hotels' })

@Module({
  imports: [
    ConcordatModule.forRoot({
      decideIn: flights,
      resources: [flights, hotels],
      create: true,
      closePools: true,
    }),
  ],
  controllers: [Trips],
  providers: [Rooms, Journal],
})
class Application {}

const application = await NestFactory.create(Application, { logger: ['error', 'warn'] })
application.enableShutdownHooks()
await application.listen(Number(process.env.PORT ?? 3000), '127.0.0.1')
console.log(`listening at ${await application.getUrl()}`)
