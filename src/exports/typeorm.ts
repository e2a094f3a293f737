/** `concordat/typeorm`: the database of a TypeORM `DataSource` as a participant. */
export {
  joinTransactional,
  type TransactionalContext,
  type TypeOrmDataSource,
  type TypeOrmOptions,
  typeorm,
} from '../integrations/typeorm/index.ts'
