import { mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import type { TransactionOptions } from '../../src/client/index.ts'
import { AmbientWorld } from '../ambient/ambient.support.ts'
import { testFolder } from '../support/fixtures.support.ts'

/** Servers for one test file, and a second participant beside the ORM's database. */
export function ormWorld() {
  let world: AmbientWorld
  let other: ReturnType<AmbientWorld['second']>
  let count = 0
  beforeAll(async () => {
    world = await AmbientWorld.start()
    other = world.second()
  })
  afterAll(() => world?.close())

  /** Runs `work` in a transaction that also writes to the other database. The first `failures` attempts fail after `work`. */
  async function transact(work: (attempt: number) => unknown, failures = 0, options: TransactionOptions = {}) {
    const note = `transaction ${++count}.`
    let attempt = 0
    const error = await world.concordat
      .transaction({ attempts: failures + 1, ...options }, async () => {
        await other.database.query('INSERT INTO notes VALUES ($1)', [note])
        await work(++attempt)
        if (attempt <= failures) throw Object.assign(new Error('conflict'), { retryable: true })
      })
      .then(
        () => undefined,
        (thrown: unknown) => thrown as Error,
      )
    const { rowCount } = await other.pool.query('SELECT FROM notes WHERE what = $1', [note])
    if (rowCount !== (error === undefined ? 1 : 0)) throw new Error(`the other database disagrees with ${error}`)
    if (error !== undefined) throw error
  }
  return {
    transact,
    concordat: () => world.concordat,
    /** The same for a transaction that fails for good. */
    abort: (work: () => unknown) =>
      transact(work, 1, { attempts: 1 }).catch((error: Error) => {
        if (error.message !== 'conflict') throw error
      }),
    url: (server: string) => (server === 'postgres' ? world.firstUrl : world.eastUrl!.replace(/^\w+/, 'mysql')),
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

export const SERVERS = ['postgres', 'mariadb'] as const

export function tagsOf(server: string): { tags: string[] } {
  return { tags: server === 'postgres' ? ['slow'] : ['slow', server] }
}

/** Matches an `UnsafeCallError` with these words. */
export function refusal(words: string): { code: string; message: unknown } {
  return { code: 'UNSAFE_CALL', message: expect.stringContaining(words) }
}
