export { joinTransactional, type TransactionalContext } from './transactional.ts'
export { type TypeOrmDataSource, type TypeOrmOptions, typeorm } from './typeorm.ts'
