export { mariadbPool } from './mariadb-pool.ts'
export { pgPool } from './pg-pool.ts'
export { type PrismaClientShape, protectPrisma } from './protect-prisma.ts'
