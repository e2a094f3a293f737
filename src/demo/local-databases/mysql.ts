import { existsSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { runOnce, type ServerCommand } from './database-process.ts'
import { findProgram } from './find-program.ts'
import type { LocalServer, LocalServerOptions } from './local-server.ts'
import { LocalServerMissingError } from './local-server.ts'
import { PrivateServer } from './private-server.ts'
import { serverAccount } from './server-account.ts'
import { folderFromTemplate } from './templates.ts'

/** Names MySQL's server program where it is not on PATH. */
const PROGRAM_VARIABLE = 'CONCORDAT_MYSQLD'
/** How to install MySQL without changing system packages. */
export const MYSQL_INSTALL_HINT = 'node scripts/needs.ts mysql'

const DATABASE = 'app'
/** A small redo log: these servers are many, and short-lived. MySQL 8.0.29 lacks the option, which `loose` allows. */
const LOG_SIZE = '--loose-innodb-redo-log-capacity=16M'

/**
 * MySQL's server program, or undefined when it is not on this machine: the one that `CONCORDAT_MYSQLD` names, else
 * `mysqld` on PATH. MariaDB's packages also install a `mysqld`, a link to `mariadbd`, which is ignored.
 */
export function findMysql(): string | undefined {
  const named = process.env[PROGRAM_VARIABLE]
  if (named !== undefined && named !== '') return existsSync(named) ? named : undefined
  const found = findProgram('mysqld')
  return found === undefined || basename(realpathSync(found)) === 'mariadbd' ? undefined : found
}

/**
 * Starts a private MySQL on a free port of 127.0.0.1, with an empty database `app` and a user `root` without password.
 * The binary log stays on, as it is by default, because XA transactions are written to it.
 *
 * @throws LocalServerMissingError when MySQL is not installed
 * @throws LocalServerFailedError when the server does not come up
 */
export async function startMysql(options: LocalServerOptions = {}): Promise<LocalServer> {
  const program = findMysql()
  if (program === undefined) {
    throw new LocalServerMissingError(`mysqld is not on this machine. Run "${MYSQL_INSTALL_HINT}".`)
  }
  const folder = await folderFromTemplate('mysql', (around, data) => initialise(program, around, data))
  // The default root user may connect only through the socket.
  const statements = [
    `CREATE DATABASE IF NOT EXISTS ${DATABASE}`,
    "CREATE USER IF NOT EXISTS root@'127.0.0.1'",
    "GRANT ALL ON *.* TO root@'127.0.0.1' WITH GRANT OPTION",
  ]
  writeFileSync(join(folder, 'init.sql'), statements.map((statement) => `${statement};\n`).join(''), { mode: 0o644 })
  return PrivateServer.start({
    kind: 'mysql',
    user: 'root',
    scheme: 'mysql',
    defaultDatabase: DATABASE,
    folder,
    command: (port) => serverCommand(program, folder, port, options.settings ?? {}),
  })
}

async function initialise(program: string, folder: string, data: string): Promise<void> {
  const args = ['--no-defaults', '--initialize-insecure', `--datadir=${data}`, `--tmpdir=${folder}`, LOG_SIZE]
  await runOnce(program, args, folder, serverAccount())
  // The server's identity: copies of this folder must not share it, or none can replicate from another.
  rmSync(join(data, 'auto.cnf'))
}

function serverCommand(
  program: string,
  folder: string,
  port: number,
  settings: Readonly<Record<string, string>>,
): ServerCommand {
  const args = ['--no-defaults', `--datadir=${join(folder, 'data')}`, `--tmpdir=${folder}`, LOG_SIZE]
  args.push(
    `--port=${port}`,
    '--bind-address=127.0.0.1',
    '--skip-name-resolve',
    '--mysqlx=OFF',
    '--secure-file-priv=NULL',
  )
  args.push(`--socket=${join(folder, 's.sock')}`, `--pid-file=${join(folder, 'pid')}`)
  args.push(`--init-file=${join(folder, 'init.sql')}`)
  for (const [name, value] of Object.entries(settings)) args.push(`--${name.replaceAll('_', '-')}=${value}`)
  return {
    program,
    args,
    folder,
    readyText: 'ready for connections',
    stopSignal: 'SIGTERM',
    orphanSignal: 'KILL',
  }
}
