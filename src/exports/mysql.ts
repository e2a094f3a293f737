/** `concordat/mysql`: MariaDB and MySQL databases in transactions. */
export {
  type MysqlDatabase,
  type MysqlOptions,
  type MysqlPool,
  type MysqlSession,
  mysql,
} from '../databases/mysql/index.ts'
