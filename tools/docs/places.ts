import { join } from 'node:path'
import { root } from '../../scripts/lib/prepare.ts'

export { root }
/** VitePress's input: the manual with rewritten links, the files that it links to, and the API reference. */
export const PAGES = join(root, 'tools/docs/pages')
export const SITE = join(root, 'site')
