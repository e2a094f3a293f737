// What tests need besides the npm packages. A test names its needs as tags: `test('…', { tags: ['mariadb'] }, …)`.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { basename } from 'node:path'
import { BROKER_CLIENTS, buildConfluentClient, fetchedKafka, fetchKafka, hasConfluentClient } from './brokers.ts'
import { condaProgram, installFromConda } from './conda.ts'
import { findProgram, hasProgram, installPackages, unpackedProgram, unpackPackage } from './debian.ts'
import { fetchEtcd, fetchedEtcd } from './etcd.mjs'
import { KERNEL_NEEDS } from './kernel.ts'
import { fetchedMysql, fetchMysql } from './mysql.ts'
import type { Need, Needs } from './need.ts'
import { hasPackages, installedPackages } from './packages.ts'
import { installedPatroni, installPatroni } from './patroni.ts'
import { buildPgNative, builtPgNative } from './pg-native.ts'
import { PLATFORM_NEEDS } from './platforms.ts'
import { RELEASE_NEEDS } from './releases.ts'

const SEQUELIZE_7 = { '@sequelize/core': '7.0.0-alpha.48', '@sequelize/postgres': '7.0.0-alpha.48' }

const PYTHON_CHECK = 'import sys, sqlite3, ensurepip; sys.exit(sys.version_info < (3, 15))'
const CONDA_HINT = 'Put micromamba on PATH, so that it can be installed from conda-forge'

type Program = Need & Required<Pick<Need, 'find' | 'install'>>

/** A need that is met once `find` returns a path. */
function program(what: string, find: () => string | undefined, install: () => void, hint: string): Program {
  return { what, find, isMet: () => find() !== undefined, install, hint }
}

function installed(what: string, packages: readonly string[], find: () => string | undefined): Program {
  return program(what, find, () => installPackages(packages), `Run: sudo apt-get install ${packages.join(' ')}`)
}

function unpacked(what: string, debianName: string, path: string, libraries: readonly string[] = []): Program {
  const name = basename(path)
  const install = () => {
    if (libraries.length > 0) installPackages(libraries)
    unpackPackage(name, debianName, path)
  }
  return program(what, () => unpackedProgram(name, path) ?? findProgram(name), install, `Put ${name} on PATH`)
}

function fromConda(
  what: string,
  name: string,
  spec: string | readonly string[],
  command: string,
  check?: readonly string[],
): Program {
  return program(
    what,
    () => condaProgram(name, command),
    () => installFromConda(name, spec, command, check),
    CONDA_HINT,
  )
}

/** Lets an environment variable name the program. */
function named(variable: string, need: Program): Program {
  const hint = `${need.hint}, or name it in ${variable}`
  return { ...need, ...program(need.what, () => process.env[variable] || need.find(), need.install, hint), variable }
}

/** MariaDB's packages also have a `mysqld`, which is a link. */
function mysqlOnPath(): string | undefined {
  const found = findProgram('mysqld')
  return found !== undefined && basename(realpathSync(found)) === 'mysqld' ? found : undefined
}

/** The wrapper exists only for Debian's PostgreSQL, so its test uses that server. */
function mysqlFdw(): Program {
  const root = '/usr/lib/postgresql'
  const version = () => Math.max(...(existsSync(root) ? readdirSync(root).map(Number) : []))
  const find = () => [`${root}/${version()}/lib/mysql_fdw.so`].find(existsSync)
  const install = () => {
    installPackages(['postgresql'])
    installPackages([`postgresql-${version()}-mysql-fdw`])
  }
  return program('mysql_fdw', find, install, 'Install PostgreSQL and its package mysql-fdw with apt-get')
}

/** Its path is the folder of PostgreSQL's programs. */
function postgresql(): Program {
  const { what, find, install, hint } = fromConda(
    'PostgreSQL with pg_dump',
    'postgresql-18',
    'postgresql=18',
    'postgres',
  )
  return program(what, () => find()?.replace(/\/postgres$/, ''), install, hint)
}

export const NEEDS: Needs = {
  mariadb: installed('MariaDB', ['mariadb-server-core', 'mariadb-client-core'], () => findProgram('mariadbd')),
  mysql: named(
    'CONCORDAT_MYSQLD',
    program('MySQL', () => fetchedMysql() ?? mysqlOnPath(), fetchMysql, 'Put mysqld on PATH'),
  ),
  etcd: named(
    'CONCORDAT_ETCD',
    program('etcd', () => fetchedEtcd() ?? findProgram('etcd'), fetchEtcd, 'Put etcd on PATH'),
  ),
  // Without a font, text has no size, and the tests would find nothing visible.
  chromium: named(
    'CONCORDAT_CHROMIUM',
    installed('Chromium', ['chromium', 'fonts-liberation'], () => findProgram('chromium')),
  ),
  spin: installed('Spin with a C compiler', ['spin', 'gcc', 'libc6-dev'], () =>
    hasProgram('cc') ? findProgram('spin') : undefined,
  ),
  python: program(
    'Python 3.15',
    () => (spawnSync('python3', ['-c', PYTHON_CHECK]).status === 0 ? 'python3' : condaProgram('python', 'python3')),
    () => installFromConda('python', 'python=3.15', 'python3'),
    'Put Python 3.15 or later on PATH',
  ),
  curl: installed('curl', ['curl'], () => findProgram('curl')),
  // The program of the same name on macOS and BSD has other flags.
  script: installed('script from util-linux', ['bsdutils'], () =>
    spawnSync('script', ['--version']).status === 0 ? 'script' : undefined,
  ),
  ...KERNEL_NEEDS,

  mongodb: named('CONCORDAT_MONGOD', fromConda('MongoDB', 'mongodb', 'mongodb', 'mongod')),
  // Once it is installed, every test uses this server. Debian's is older, and the one from npm has no client programs.
  'pg-dump': named('CONCORDAT_POSTGRES', postgresql()),
  'mysql-fdw': mysqlFdw(),
  patroni: program('Patroni', installedPatroni, installPatroni, 'Run: sudo apt-get install python3-venv'),
  pgbouncer: unpacked('PgBouncer', 'pgbouncer', 'usr/sbin/pgbouncer', ['libc-ares2', 'libevent-2.1-7']),
  'pg-native': program('pg-native', builtPgNative, buildPgNative, 'Run: sudo apt-get install g++ make libpq-dev'),
  promtool: unpacked("Prometheus's promtool", 'prometheus', 'usr/bin/promtool'),
  go: program(
    'Go',
    () => findProgram('go') ?? condaProgram('go', 'go'),
    () => installFromConda('go', 'go-nocgo', 'go', ['version']),
    'Put Go 1.27 or later on PATH',
  ),
  'broker-clients': {
    what: 'the clients of message brokers',
    isMet: () => hasPackages('broker-clients', BROKER_CLIENTS),
    install: () => installedPackages('broker-clients', BROKER_CLIENTS),
    hint: 'Check that npm can reach its registry',
  },
  'confluent-client': {
    what: 'Confluent’s client of Kafka',
    isMet: hasConfluentClient,
    install: buildConfluentClient,
    hint: 'Install g++ and make, and put micromamba on PATH',
  },
  'sequelize-7': {
    what: 'Sequelize 7',
    isMet: () => hasPackages('sequelize-7', SEQUELIZE_7),
    install: () => installedPackages('sequelize-7', SEQUELIZE_7),
    hint: 'Check that npm can reach its registry',
  },
  rabbitmq: fromConda('RabbitMQ', 'rabbitmq', 'rabbitmq-server=4.2', 'erl', ['+V']),
  redis: fromConda('Redis', 'redis', 'redis-server=8', 'redis-server'),
  nats: unpacked('NATS', 'nats-server', 'usr/sbin/nats-server'),
  kafka: program('Kafka', fetchedKafka, fetchKafka, 'Run: sudo apt-get install default-jre-headless maven'),
  ...RELEASE_NEEDS,
  ...PLATFORM_NEEDS,
  kubernetes: {
    ...fromConda(
      'the control plane of Kubernetes',
      'kubernetes',
      ['kubernetes-server=1.34', 'kubernetes-client=1.34'],
      'kube-apiserver',
    ),
    isLong: true,
  },
  helm: fromConda('Helm', 'helm', 'kubernetes-helm=4', 'helm', ['version']),
}

/** The path of the program that meets a need. Call it only in a test that has the need as a tag. */
export function programOf(name: string): string {
  const path = NEEDS[name]!.find?.()
  if (path === undefined)
    throw new Error(`${NEEDS[name]!.what} is not installed. Does the test have the tag "${name}"?`)
  return path
}

/**
 * Installs those of the needs that are not met, and reports its progress.
 *
 * @returns the names of those that are still not met
 */
export function meetNeeds(names: readonly string[]): string[] {
  return names.filter((name) => {
    const { what, isMet, install, hint } = NEEDS[name]!
    if (isMet()) return false
    let reason = 'it is not available on this machine'
    try {
      if (install !== undefined) console.error(`concordat: setting up ${what} for the tests …`)
      install?.()
      if (isMet()) return false
    } catch (error) {
      reason = (error as Error).message
    }
    console.error(`concordat: the tests lack ${what}: ${reason}. ${hint}.`)
    return true
  })
}
