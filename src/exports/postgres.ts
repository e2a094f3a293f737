/** `concordat/postgres`: PostgreSQL databases in transactions. */
export {
  type PostgresDatabase,
  type PostgresOptions,
  type PostgresPool,
  type PostgresSession,
  postgres,
  postgresFromUrl,
} from '../databases/postgres/index.ts'

// Deprecated: internals that earlier releases exported by accident. They stay because programs may import them.

export {
  /** @deprecated internal to the coordinators */
  postgresInDoubtFromUrl,
} from '../databases/postgres/index.ts'
