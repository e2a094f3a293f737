import { mkdirSync } from 'node:fs'

/** A folder in the repository that the workers of one run share. vitest.config.ts names it, and removes it afterwards. */
export function runFolder(): string {
  const folder = process.env.CONCORDAT_RUN_FOLDER!
  mkdirSync(folder, { recursive: true })
  return folder
}
