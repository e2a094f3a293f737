import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect } from 'vitest'
import type { Concordat, TransactionOptions } from '../../src/client/index.ts'
import { type PostgresDatabase, postgres } from '../../src/databases/postgres/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { embeddedForAnyDatabase } from '../support/embedded.support.ts'
import { testFolder } from '../support/fixtures.support.ts'

type Server = 'postgres' | 'mariadb'

/** Servers for one test file, and a second participant beside the ORM's database. MariaDB starts only if a test on it runs. */
export function ormWorld() {
  const servers = new LocalServers()
  const urls = new Map<string, string>()
  let concordat: Concordat
  let pool: pg.Pool
  let other: PostgresDatabase<pg.Pool>
  let data: string
  let count = 0
  beforeAll(async () => {
    const server = await servers.startPostgres()
    urls.set('postgres', server.url())
    const admin = new pg.Pool({ connectionString: server.url() })
    await admin.query('CREATE DATABASE second').finally(() => admin.end())
    pool = new pg.Pool({ connectionString: server.url('second'), max: 2 }).on('error', () => {})
    await pool.query('CREATE TABLE notes (what text PRIMARY KEY)')
    other = postgres(pool, { name: 'second' })
    data = mkdtempSync(join(tmpdir(), 'concordat-orms-'))
    concordat = await embeddedForAnyDatabase({ data })
  })
  afterAll(async () => {
    await concordat?.close()
    await pool?.end()
    await servers.close()
    if (data !== undefined) rmSync(data, { recursive: true })
  })

  /** @param mariadbTags further tags of the suite on MariaDB */
  function onEachServer(title: string, suite: (server: Server) => void, mariadbTags: readonly string[] = []): void {
    describe(`${title} on postgres`, { tags: ['slow'] }, () => suite('postgres'))
    describe(`${title} on mariadb`, { tags: ['slow', 'mariadb', ...mariadbTags] }, () => {
      beforeAll(async () => {
        const server = await servers.startMariadb({ settings: { innodb_lock_wait_timeout: '2' } })
        urls.set('mariadb', server.url().replace(/^\w+/, 'mysql'))
      })
      suite('mariadb')
    })
  }

  /** Runs `work` in a transaction that also writes to the other database. The first `failures` attempts fail after `work`. */
  async function transact(work: (attempt: number) => unknown, failures = 0, options: TransactionOptions = {}) {
    const note = `transaction ${++count}.`
    let attempt = 0
    const error = await concordat
      .transaction({ attempts: failures + 1, ...options }, async () => {
        await other.query('INSERT INTO notes VALUES ($1)', [note])
        await work(++attempt)
        if (attempt <= failures) throw Object.assign(new Error('conflict'), { retryable: true })
      })
      .then(
        () => undefined,
        (thrown: unknown) => thrown as Error,
      )
    const { rowCount } = await pool.query('SELECT FROM notes WHERE what = $1', [note])
    if (rowCount !== (error === undefined ? 1 : 0)) throw new Error(`the other database disagrees with ${error}`)
    if (error !== undefined) throw error
  }
  return {
    onEachServer,
    transact,
    concordat: () => concordat,
    /** The same for a transaction that fails for good. */
    abort: (work: () => unknown) =>
      transact(work, 1, { attempts: 1 }).catch((error: Error) => {
        if (error.message !== 'conflict') throw error
      }),
    url: (server: Server) => urls.get(server)!,
  }
}

/** Installs a package of one file in a new project, and loads it. */
export function fakePackage(name: string, version: string, code: string, type = 'commonjs') {
  const project = testFolder()
  const folder = join(project, 'node_modules', name)
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ version, type }))
  writeFileSync(join(folder, 'index.js'), code)
  return { project, exports: createRequire(import.meta.url)(folder) }
}

/** Matches an `UnsafeCallError` with these words. */
export function refusal(words: string): { code: string; message: unknown } {
  return { code: 'UNSAFE_CALL', message: expect.stringContaining(words) }
}

/** The number of these objects that a full garbage collection keeps. */
async function survivorsOf(objects: readonly WeakRef<object>[]): Promise<number> {
  setFlagsFromString('--expose-gc')
  // A WeakRef keeps its target until the end of the turn in which it was used.
  await setImmediate()
  runInNewContext('gc')()
  return objects.filter((each) => each.deref() !== undefined).length
}

/** Writes new objects in chunks, and drops them. @returns how many of the middle chunk's objects survive */
export async function keptOfImport<T extends object>(
  make: () => T,
  write: (chunk: T[]) => unknown,
  size = 5,
): Promise<number> {
  const chunk = async (): Promise<WeakRef<T>[]> => {
    const objects = Array.from({ length: size }, make)
    await setImmediate()
    await write(objects)
    return objects.map((each) => new WeakRef(each))
  }
  const [, middle] = [await chunk(), await chunk(), await chunk()]
  return survivorsOf(middle)
}
