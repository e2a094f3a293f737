import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { buildSync } from 'esbuild'
import { root } from './program.support.ts'

/** In the repository, so that the programs find their packages. */
const FOLDER = join(root, '.tmp/programs')

/** Node writes its compile cache at a normal exit, which these processes never have. */
const FLUSH = "process.getBuiltinModule('node:module').flushCompileCache()"

const made = new Map<string, string>()

/**
 * Makes one file of JavaScript of a test's program and all of ours that it imports, as it is now. Such a process starts
 * with a fifth of the work that its TypeScript modules would need, and a busy machine starts hundreds of them.
 *
 * @param program an absolute path; it may not look for files by its own place
 * @returns what Node runs
 */
export function javascriptOf(program: string): string {
  const known = made.get(program)
  if (known !== undefined) return known
  const { outputFiles } = buildSync({
    entryPoints: [program],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    banner: { js: FLUSH },
  })
  const target = join(FOLDER, relative(root, program).replace(/\.ts$/, '.mjs'))
  mkdirSync(dirname(target), { recursive: true })
  // Another worker may be starting the same program: it must never read half of it.
  const draft = `${target}.${process.pid}`
  writeFileSync(draft, outputFiles[0]!.contents)
  renameSync(draft, target)
  made.set(program, target)
  return target
}
