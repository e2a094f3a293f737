// Node's hook that loads TypeScript by blanking its types out. Results are kept by their source's hash, so a process that finds
// all of its files does not load the compiler.
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const CACHE = fileURLToPath(new URL('../../.tmp/stripped/', import.meta.url))
/** Another version of the compiler may give another result. */
const LOCK = createHash('sha1').update(readFileSync(new URL('../../package-lock.json', import.meta.url)))

export async function load(url, context, nextLoad) {
  if (!url.endsWith('.ts')) return nextLoad(url, context)
  return { format: 'module', shortCircuit: true, source: await stripped(new URL(url)) }
}

/** Fills the cache. Processes that start at the same time would otherwise each strip the same files. */
export async function stripAll(folder) {
  for (const file of readdirSync(folder, { recursive: true })) {
    if (/(?<!\.test)\.ts$/.test(file)) await stripped(join(folder, file))
  }
}

/** The JavaScript of a file, with every token in its place. */
async function stripped(file) {
  const source = readFileSync(file, 'utf8')
  const kept = `${CACHE}${LOCK.copy().update(source).digest('hex')}`
  try {
    return readFileSync(kept, 'utf8')
  } catch {
    const { default: blank } = await import('ts-blank-space')
    const made = blank(source)
    mkdirSync(CACHE, { recursive: true })
    // Another worker must never read half of it.
    writeFileSync(`${kept}.${process.pid}`, made)
    renameSync(`${kept}.${process.pid}`, kept)
    return made
  }
}
