import { PrismaMariaDb } from '@prisma/adapter-mariadb'
import { PrismaPg } from '@prisma/adapter-pg'
import { mysql } from 'concordat/mysql'
import { postgres } from 'concordat/postgres'
import { mariadbPool, protectPrisma } from 'concordat/prisma'
import type { Pool as MysqlPool } from 'mysql2/promise'
import type { Pool as PgPool } from 'pg'
import type { Bookings } from '../bookings.ts'
import { PrismaClient } from './generated/client.ts'

/** `generated` is what `prisma generate` made of schema.prisma. */
export function overPostgres(pool: PgPool): Bookings {
  const flights = postgres(pool, { name: 'flights' })
  return bookings(protectPrisma(new PrismaClient({ adapter: new PrismaPg(flights.pool) })))
}

/** @param create calls the constructor that `prisma generate` makes of the same schema with the provider `mysql` */
export function overMysql(pool: MysqlPool, create: (options: { adapter: PrismaMariaDb }) => PrismaClient): Bookings {
  const hotels = mysql(pool, { name: 'hotels' })
  return bookings(protectPrisma(create({ adapter: new PrismaMariaDb(mariadbPool(hotels)) })))
}

function bookings(prisma: PrismaClient): Bookings {
  return {
    add: (id, who) => prisma.booking.create({ data: { id, who } }),
    addNested: (id, who, fail) =>
      prisma.$transaction(async (trx) => {
        await trx.booking.create({ data: { id, who } })
        if (fail !== undefined) throw fail
      }),
    transaction: (work) => prisma.$transaction(work),
    who: async (id) => (await prisma.booking.findUnique({ where: { id } }))?.who,
    close: () => prisma.$disconnect(),
  }
}
