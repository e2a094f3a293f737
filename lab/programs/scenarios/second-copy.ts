import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Application } from '../application.ts'
import type { Interpreter } from '../interpreter.ts'
import type { Untyped } from '../stacks/client.ts'
import { replied } from '../trace.ts'
import { SIDE } from './operations.ts'
import { POOL_SIZE, withConcordat, withOutbox, withPool } from './parts.ts'

const ENTRIES = ['concordat', 'mysql', 'messages']

/** A library has its own copy of the package. It wraps a pool that the application has used already, and sends a message. */
export async function secondCopy(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const entries = await importCopy(app.environment.entry)
  const copy: Application = { ...app, load: async (name) => entries[name] }
  const use = async (pool: Untyped): Promise<void> => {
    const database = entries.mysql.mysql(pool, { name: SIDE })
    await withConcordat(copy, { decideIn: database, table: 'second_copy' }, (concordat) =>
      withOutbox(copy, { concordat, database, name: 'programs' }, (outbox) =>
        replied((reply) => {
          const { id, who } = interpreter.newRow(SIDE, reply, {})
          return concordat.transaction({ attempts: 1 }, () => outbox.send({ topic: String(id), value: who }))
        }),
      ),
    )
  }
  await withPool(
    app,
    () => {},
    async ({ pool, original }) => {
      // The first copy must have seen every connection. Otherwise a retry could find a new one, and hide a failure.
      await Promise.all(Array.from({ length: POOL_SIZE }, () => pool.sql('do 0')))
      await use(original.handle)
    },
  )
}

/** Bundles the build under test again, which copies its own modules but not the drivers. @returns the entry points by name */
async function importCopy(resolveDir: string): Promise<Untyped> {
  const { build } = await import('esbuild')
  const contents = ENTRIES.map((name) => `export * as ${name} from './${name}.js'`).join('\n')
  // Two levels below the root, where a bundle finds the packages and `../../package.json`.
  const folder = new URL(`../../../.tmp/copy-${crypto.randomUUID()}/`, import.meta.url)
  const file = new URL('index.js', folder)
  const options = { bundle: true, packages: 'external', platform: 'node', format: 'esm' } as const
  await build({ ...options, stdin: { contents, resolveDir }, outfile: fileURLToPath(file) })
  return import(file.href).finally(() => rmSync(folder, { recursive: true }))
}
