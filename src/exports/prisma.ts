/** `concordat/prisma`: Prisma 7 on PostgreSQL, MySQL and MariaDB. */
export { mariadbPool, type PrismaClientShape, protectPrisma } from '../integrations/prisma/index.ts'
