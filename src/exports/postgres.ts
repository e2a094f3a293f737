/** `concordat/postgres`: PostgreSQL databases in transactions. */
export {
  type PostgresDatabase,
  type PostgresOptions,
  type PostgresPool,
  type PostgresSession,
  postgres,
  postgresFromUrl,
  /** @deprecated a part of the coordinators */
  postgresInDoubtFromUrl,
} from '../databases/postgres/index.ts'
