import { randomBytes } from 'node:crypto'
import { link, lstat, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises'

// A name that appears in one step together with its content, and only if it is free. It is a symbolic link, except on
// Windows, where creating one requires a privilege: there it is a hard link to a complete file.

const IS_FILE = process.platform === 'win32'
const DRAFT_NAME = /^lock\.(\d{1,15})\.(?:released\.)?[0-9a-f]{12}\.new$/

/** False if the name is taken. */
export async function createLink(target: string, path: string): Promise<boolean> {
  try {
    await (IS_FILE ? linkNewFile(target, path) : symlink(target, path))
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}

/** Reads both forms on every system, because a holder on Windows must not look like a stale lock elsewhere. */
export async function readLink(path: string): Promise<string> {
  return (await lstat(path)).isFile() ? readFile(path, 'utf8') : readlink(path)
}

/** The lock number in the name of a file that an interrupted `createLink` left; undefined for other names. */
export function draftNumber(name: string): number | undefined {
  const number = DRAFT_NAME.exec(name)?.[1]
  return number === undefined ? undefined : Number(number)
}

async function linkNewFile(content: string, path: string): Promise<void> {
  const draft = `${path}.${randomBytes(6).toString('hex')}.new`
  try {
    await writeFile(draft, content, { flag: 'wx' })
    await link(draft, path)
  } finally {
    // The next holder removes what is left.
    await rm(draft, { force: true }).catch(() => undefined)
  }
}
