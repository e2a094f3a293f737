import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** Directories that an ordinary user's PATH lacks on Debian, or that Homebrew uses. */
const FURTHER_FOLDERS = ['/usr/sbin', '/usr/local/sbin', '/usr/bin', '/usr/local/bin', '/opt/homebrew/bin']

/** The path of a program: on PATH, or where packages install servers. */
export function findProgram(name: string): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(delimiter), ...FURTHER_FOLDERS]
  return folders
    .filter((folder) => folder !== '')
    .map((folder) => join(folder, name))
    .find(existsSync)
}
