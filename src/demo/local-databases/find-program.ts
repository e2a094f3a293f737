import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** Places that an ordinary user's PATH lacks on Debian, or that Homebrew uses. */
const FURTHER_FOLDERS = ['/usr/sbin', '/usr/local/sbin', '/usr/bin', '/usr/local/bin', '/opt/homebrew/bin']

/** Where a program of this name is: on PATH, or where packages put servers. */
export function findProgram(name: string): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(delimiter), ...FURTHER_FOLDERS]
  return folders
    .filter((folder) => folder !== '')
    .map((folder) => join(folder, name))
    .find(existsSync)
}
