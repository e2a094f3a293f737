// The two ends of the supported ranges, for `npm run test:oldest` and `npm run test:newest`.
import { cpSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { condaProgram, installFromConda } from './conda.ts'
import { installedPackages } from './packages.ts'
import { root } from './prepare.ts'

/** The tests that depend most on a driver or a server. */
const DRIVER_SUITES = [
  'src/databases/postgres/',
  'src/databases/mysql/in-doubt-report.test.ts',
  'src/databases/mysql/mysql.test.ts',
  'src/databases/mysql/witness.test.ts',
  'test/ambient/ambient.test.ts',
  'test/ambient/foreign-tables.test.ts',
  'test/ambient/mysql-boundary.test.ts',
  'test/ambient/pg-boundary.test.ts',
  'test/ambient/pools.test.ts',
  'test/ambient/postgres-js',
  'test/ambient/raw-pools.test.ts',
  'test/ambient/retryable.test.ts',
  'test/ambient/wrapped-pools.test.ts',
  'test/deciding-database/stores.test.ts',
  'test/deciding-database/transactions.test.ts',
  'test/mongodb/store.test.ts',
  'test/mongodb/transactions.test.ts',
  'test/versions/',
]

/** For `npm run test:fallback`. The excluded file tests the pipeline itself. */
export const FALLBACK_SUITES = [...DRIVER_SUITES, '--exclude=src/databases/postgres/pg/pipeline.test.ts']

/** The log, consensus, the commit protocol and the client, also as real processes. */
const CORE_SUITES = [
  'src/base/',
  'src/client/',
  'src/consensus/decision-log/',
  'src/consensus/raft/',
  'src/coordinator/commit/',
  'src/coordinator/ledger/',
  'src/protocol/',
  'src/wal/',
  'test/clients/',
  'test/fleet/decisions.test.ts',
]

const NEWEST_NESTJS = {
  '@nestjs/common': '12.9.0',
  '@nestjs/core': '12.9.0',
  '@nestjs/microservices': '12.8.0',
  '@nestjs/platform-express': '12.9.0',
  '@nestjs/testing': '12.9.0',
  '@nestjs-cls/transactional': '4.0.4',
  'nestjs-cls': '7.1.0',
}

/** `packages` come from npm and `programs` from conda-forge. Everything else is the same as in the other tests. */
export const VERSIONS = {
  oldest: {
    packages: {
      pg: '8.11.0',
      // `pg` accepts newer versions of its pool, but a lock file from its time has this one.
      'pg-pool': '3.6.0',
      // In earlier versions, a pool can hang after it has lost a connection.
      postgres: '3.4.7',
      mysql2: '3.11.0',
      typeorm: '0.3.31',
      'typeorm-transactional': '0.5.0',
      mongodb: '6.0.0',
      // It has its own copy of the driver. Before 8.3, that copy is too old for `strict`.
      mongoose: '8.3.1',
    },
    programs: { nodejs: '20.19', postgresql: '13', 'mysql-server': '8.0.29', mongodb: '5.0' },
    suites: [
      ...DRIVER_SUITES,
      ...CORE_SUITES,
      'test/interruptions/',
      'test/integrations/typeorm.test.ts',
      'test/programs/mongoose.test.ts',
    ],
  },
  newest: {
    packages: {
      pg: '8.23.1',
      postgres: '4.4.0',
      mysql2: '3.27.0',
      kysely: '0.29.10',
      mongodb: '8.0.0',
      '@mikro-orm/core': '7.2.16',
      '@mikro-orm/mysql': '7.2.16',
      '@mikro-orm/postgresql': '7.2.16',
      ...NEWEST_NESTJS,
    },
    programs: { nodejs: '26', postgresql: '18' },
    suites: [
      ...DRIVER_SUITES,
      'test/integrations/mikro-orm.test.ts',
      'test/integrations/mikro-orm-flush.test.ts',
      'test/nestjs/',
    ],
  },
}

/** Its packages have other names than those of Prisma 7, so its test installs them beside the others. */
export const PRISMA_8 = { '@prisma/orm-postgres': '8.0.1', pg: '8.23.1' }

/** The command of each package from conda-forge, and the variables that make the tests use it. */
const PROGRAMS = {
  nodejs: { command: 'node', env: (path) => ({ PATH: `${dirname(path)}:${process.env.PATH}` }) },
  postgresql: { command: 'postgres', env: (path) => ({ CONCORDAT_POSTGRES: dirname(path) }) },
  'mysql-server': { command: 'mysqld', env: (path) => ({ CONCORDAT_MYSQLD: withoutBinaryLog(path) }) },
  mongodb: { command: 'mongod', env: (path) => ({ CONCORDAT_MONGOD: path }) },
}

/** MySQL 8.0.29 can prepare branches only without a binary log. @returns a script that starts it so by default */
function withoutBinaryLog(mysqld) {
  const path = `${mysqld}-without-binary-log`
  // The first argument is --no-defaults, which must stay first.
  writeFileSync(path, `#!/bin/sh\nshift\nexec '${mysqld}' --no-defaults --skip-log-bin "$@"\n`, { mode: 0o755 })
  return path
}

/**
 * Installs the programs of one end.
 *
 * @returns the environment variables that select them
 */
export function installPrograms(end) {
  const variables = Object.entries(VERSIONS[end].programs).map(([name, version]) => {
    const { command, env } = PROGRAMS[name]
    const folder = `${name}-${version}`
    if (condaProgram(folder, command) === undefined) {
      console.error(`concordat: setting up ${name} ${version} for the tests …`)
      installFromConda(folder, `${name}=${version}`, command)
    }
    return env(condaProgram(folder, command))
  })
  return Object.assign({}, ...variables)
}

/**
 * Copies the built repository, and gives the copy the packages of one end. Unlike an alias in Vitest, this also reaches
 * the processes that tests start.
 *
 * @returns the folder of the copy
 */
export function copyWithPackages(end) {
  const { packages } = VERSIONS[end]
  // Some peers are not among these packages, and come from the repository.
  const env = { ...process.env, npm_config_legacy_peer_deps: 'true' }
  const replacements = installedPackages(`${end}-drivers`, packages, env)
  const copy = join(root, '.tmp', end)
  rmSync(copy, { recursive: true, force: true })
  mkdirSync(join(copy, 'node_modules'), { recursive: true })
  for (const name of readdirSync(root).filter((each) => !['.git', '.tmp', 'node_modules'].includes(each))) {
    cpSync(join(root, name), join(copy, name), { recursive: true, preserveTimestamps: true, verbatimSymlinks: true })
  }
  // The bundle in this folder contains the drivers.
  rmSync(join(copy, 'dist/tests'), { recursive: true, force: true })
  const scopes = new Set(Object.keys(packages).flatMap((name) => (name.startsWith('@') ? name.split('/')[0] : [])))
  const inScope = (scope) => readdirSync(join(root, 'node_modules', scope)).map((name) => `${scope}/${name}`)
  for (const scope of scopes) mkdirSync(join(copy, 'node_modules', scope))
  for (const name of readdirSync(join(root, 'node_modules')).flatMap((each) =>
    scopes.has(each) ? inScope(each) : each,
  )) {
    const source = Object.hasOwn(packages, name) ? replacements : root
    symlinkSync(join(source, 'node_modules', name), join(copy, 'node_modules', name), 'junction')
  }
  return copy
}
