/** `concordat/mysql`: MariaDB and MySQL databases in transactions. */
export {
  type MysqlDatabase,
  type MysqlOptions,
  type MysqlPool,
  type MysqlSession,
  mysql,
  mysqlFromUrl,
  /** @deprecated a part of the coordinators */
  mysqlInDoubtFromUrl,
} from '../databases/mysql/index.ts'
