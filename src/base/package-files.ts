import { readFileSync } from 'node:fs'

/**
 * Locates a file of the installed package, such as `bin/cli/main.js`.
 *
 * This module, and every bundle that contains it, is two folders below the package's root (docs/internals/build.md).
 */
export function packageFile(path: string): URL {
  return new URL(`../../${path}`, import.meta.url)
}

export function packageVersion(): string {
  return (JSON.parse(readFileSync(packageFile('package.json'), 'utf8')) as { version: string }).version
}
