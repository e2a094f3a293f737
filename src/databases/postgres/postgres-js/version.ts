import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { callSite } from '../../sql/index.ts'
import type { JsFunction } from './shapes.ts'

/** Captures the folder of the source, and that of the package. */
const ENTRY_FRAME = /^ +at (?:.*? \()?((.*?[\\/])src[\\/])index\.js:\d+:\d+\)?$/m

/**
 * The version of the package that made `sql`; undefined in a bundle. Node.js has no list of loaded ES modules, and resolving the name
 * could find another copy. So the package is found in the stack of a getter that it calls. A source map may name other files than those
 * that run, so they must contain the code of `queryClass`.
 */
export function versionOfSql(sql: JsFunction, queryClass: object): string | undefined {
  let site: Error | undefined
  const get = (): void => {
    site ??= callSite()
  }
  try {
    sql(Object.defineProperty([], 'raw', { get }))
    const [, source, folder] = ENTRY_FRAME.exec(site?.stack ?? '') ?? []
    if (source === undefined || !read(`${source}query.js`).includes(String(queryClass))) return undefined
    const { name, version } = JSON.parse(read(`${folder}package.json`)) as Record<string, string>
    return name === 'postgres' ? version : undefined
  } catch {
    // A deployment may omit the files.
    return undefined
  }
}

function read(location: string): string {
  return readFileSync(location.startsWith('file:') ? fileURLToPath(location) : location, 'utf8')
}
