/** Private, throw-away database servers for the demo, the tests and the benchmarks. */

export { ETCD_INSTALL_HINT, findEtcd, LocalEtcd, type LocalEtcdMember, type LocalEtcdOptions } from './etcd.ts'
export { freePorts } from './free-ports.ts'
export type { LocalServer, LocalServerOptions } from './local-server.ts'
export { LocalServerFailedError, LocalServerMissingError } from './local-server.ts'
export { LocalServers } from './local-servers.ts'
export { findMariadb, MARIADB_INSTALL_HINT, type MariadbPrograms, startMariadb } from './mariadb.ts'
export { findMysql, MYSQL_INSTALL_HINT, startMysql } from './mysql.ts'
export { startPostgres } from './postgres.ts'
export { keepWorkspace } from './workspace.ts'
