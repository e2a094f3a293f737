/** `concordat/mysql`: MariaDB and MySQL databases in transactions. */
export {
  type MysqlDatabase,
  type MysqlOptions,
  type MysqlPool,
  type MysqlSession,
  mysql,
  mysqlFromUrl,
} from '../databases/mysql/index.ts'

// Deprecated: internals that earlier releases exported by accident. They stay because programs may import them.

export {
  /** @deprecated internal to the coordinators */
  mysqlInDoubtFromUrl,
} from '../databases/mysql/index.ts'
