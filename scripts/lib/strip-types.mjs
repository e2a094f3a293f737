// Node's hook that loads TypeScript by blanking its types out. Results are kept by their source's hash, so a process that finds
// all of its files does not load the compiler.
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const CACHE = fileURLToPath(new URL('../../.tmp/stripped/', import.meta.url))
/** Another version of the compiler may give another result. */
const LOCK = createHash('sha1').update(readFileSync(new URL('../../package-lock.json', import.meta.url)))

/** For `module.register`, whose thread cannot `require()` an ES module such as the compiler. */
export async function load(url, context, nextLoad) {
  if (!url.endsWith('.ts')) return nextLoad(url, context)
  return moduleOf(await stripped(new URL(url)))
}

/** For `module.registerHooks`. Node's own resolution looks for links and manifests, which takes a third of the time of loading. */
export function resolveSync(specifier, context, nextResolve) {
  if (!specifier.startsWith('.') || !specifier.endsWith('.ts')) return nextResolve(specifier, context)
  return { url: new URL(specifier, context.parentURL).href, format: 'module', shortCircuit: true }
}

/** For `module.registerHooks`. */
export function loadSync(url, context, nextLoad) {
  if (!url.endsWith('.ts')) return nextLoad(url, context)
  const source = readFileSync(new URL(url), 'utf8')
  return moduleOf(cached(source) ?? strip(source, createRequire(import.meta.url)('ts-blank-space')))
}

/** Fills the cache. Processes that start at the same time would otherwise each strip the same files. */
export async function stripAll(folder) {
  for (const file of sourcesIn(folder)) await stripped(join(folder, file))
}

/** @returns the relative paths of the TypeScript files below `folder`, without the tests */
export function sourcesIn(folder) {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => /(?<!\.test)\.ts$/.test(file))
}

const moduleOf = (source) => ({ format: 'module', shortCircuit: true, source })
const pathOf = (source) => `${CACHE}${LOCK.copy().update(source).digest('hex')}`

/** @returns the JavaScript of a file, which is then in the cache */
export async function stripped(file) {
  const source = readFileSync(file, 'utf8')
  return cached(source) ?? strip(source, await import('ts-blank-space'))
}

function cached(source) {
  try {
    return readFileSync(pathOf(source), 'utf8')
  } catch {
    return undefined
  }
}

/** The JavaScript of a source, with every token in its place. */
function strip(source, { default: blank }) {
  const path = pathOf(source)
  const made = blank(source)
  mkdirSync(CACHE, { recursive: true })
  // Another worker must never read half of it.
  writeFileSync(`${path}.${process.pid}`, made)
  renameSync(`${path}.${process.pid}`, path)
  return made
}
