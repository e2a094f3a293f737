import { readFileSync } from 'node:fs'

/** The installed version of an npm package. `npm run test:oldest` replaces the drivers. */
export function packageVersion(name: string): string {
  const manifest = new URL(`../../../node_modules/${name}/package.json`, import.meta.url)
  return (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version
}
