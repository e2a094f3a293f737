/** `concordat/postgres`: PostgreSQL databases in transactions. */
export {
  type PostgresDatabase,
  type PostgresOptions,
  type PostgresPool,
  type PostgresSession,
  postgres,
  postgresFromUrl,
} from '../databases/postgres/index.ts'
