/** `concordat/prisma`: Prisma 7 on PostgreSQL, MySQL and MariaDB, and Prisma 8 on PostgreSQL. */
export { mariadbPool, type PrismaClientShape, pgPool, protectPrisma } from '../integrations/prisma/index.ts'
