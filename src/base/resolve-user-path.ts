import { homedir } from 'node:os'
import { join, resolve } from 'node:path'

/** Resolves a path from `base`, or from the home directory if it begins with `~`. */
export function resolveUserPath(text: string, base = process.cwd()): string {
  return text === '~' || text.startsWith('~/') ? join(homedir(), text.slice(1)) : resolve(base, text)
}
