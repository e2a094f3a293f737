import { randomBytes } from 'node:crypto'
import { lstat, open, rename, rm, utimes } from 'node:fs/promises'
import { HAS_NAMED_PIPES, holdSocket, type KernelState, probeFlock, probeSocket, tryFlock } from './kernel-locks.ts'

const HOLDER_NAME = /^lock\.(\d{1,15})\.([0-9a-f]{12})-[0-9a-f]{12}\.(flock|socket|pipe|lease|sock)$/

/** Separate kinds, because a system that looks for the other one finds nothing, and would consider its holder dead. */
const LISTENER_KIND = HAS_NAMED_PIPES ? 'pipe' : 'socket'

/** What differs between machines and in tests. */
export interface LockSettings {
  /** The flock(1) command. */
  readonly flockCommand: string
  /** The interval between heartbeats. The other periods of the lease are multiples of it. */
  readonly heartbeatMs: number
  /** Whether the directory is on a file system that no other host can have mounted. */
  readonly isLocal: boolean
}

/**
 * An empty file that shows whether the process behind `lock.<number>` is alive. Its modification time is the heartbeat.
 * All else is in its name, `lock.<number>.<scope>-<random>.<kind>`, so that it needs no space on a full disk.
 */
export interface HolderFile {
  readonly path: string
  /** The process's `pidScope`. */
  readonly scope: string
  /**
   * Besides sending heartbeats, the process holds a `flock` on the file, listens on a `socket` beside it or on
   * a named `pipe`, or does none of these.
   */
  readonly kind: 'flock' | 'socket' | 'pipe' | 'lease'
}

/** The holder file of this process. */
export interface OwnHolderFile extends HolderFile {
  /** Sends a heartbeat. Fails with ENOENT or ESTALE after a successor has removed the file. */
  touch(): Promise<void>
  /** Releases the flock or socket, and removes the file. */
  remove(): Promise<void>
}

/** The lock number in the name of a holder file or its socket; undefined for other names. */
export function holderNumber(name: string): number | undefined {
  const number = HOLDER_NAME.exec(name)?.[1]
  return number === undefined ? undefined : Number(number)
}

/** The holder files of one lock number: the holder's, and any of processes that competed for the same number. */
export function holderFiles(directory: string, names: readonly string[], number: number): HolderFile[] {
  return names.flatMap((name) => {
    const [, found, scope, kind] = HOLDER_NAME.exec(name) ?? []
    if (Number(found) !== number || scope === undefined || kind === 'sock') return []
    return [{ path: `${directory}/${name}`, scope, kind: kind as HolderFile['kind'] }]
  })
}

export async function createHolderFile(
  directory: string,
  number: number,
  scope: string,
  settings: LockSettings,
): Promise<OwnHolderFile> {
  const stem = `${directory}/lock.${number}.${scope}-${randomBytes(6).toString('hex')}`
  let path = `${stem}.lease`
  const file = await open(path, 'wx')
  let closeSocket: (() => Promise<void>) | undefined
  const remove = async (): Promise<void> => {
    await closeSocket?.()
    await file.close()
    await rm(path, { force: true })
  }
  try {
    // Contenders may run as other users. Some file systems have no modes.
    await file.chmod(0o644).catch(() => undefined)
    const hasFlock = (await tryFlock(settings.flockCommand, file, 'exclusive')) === 'free'
    // A socket is the second choice, because fs.cp refuses to copy a directory that contains one.
    if (!hasFlock && (settings.isLocal || HAS_NAMED_PIPES)) closeSocket = await holdSocket(socketPath(path))
    const kind = hasFlock ? 'flock' : closeSocket === undefined ? 'lease' : LISTENER_KIND
    if (kind !== 'lease') await rename(path, `${stem}.${kind}`)
    path = `${stem}.${kind}`
    return { path, scope, kind, touch: () => touch(path), remove }
  } catch (error) {
    await remove().catch(() => undefined)
    throw error
  }
}

/** Asks the kernel whether the file's process is alive. */
export async function probeHolder({ path, kind }: HolderFile, settings: LockSettings): Promise<KernelState> {
  if (kind === 'flock') return probeFlock(settings.flockCommand, path)
  return kind === LISTENER_KIND ? probeSocket(socketPath(path)) : 'unknown'
}

/** The time of the last heartbeat, by the holder's clock; undefined if the file is gone. */
export async function lastHeartbeat({ path }: HolderFile): Promise<number | undefined> {
  try {
    // NFS answers a plain stat from its cache for up to a minute, but asks the server when a file is opened.
    const file = await open(path, 'r')
    try {
      return (await file.stat()).mtimeMs
    } finally {
      await file.close()
    }
  } catch (error) {
    if (isMissing(error)) return undefined
    throw error
  }
}

/** ESTALE is how NFS reports a file that another host has removed. */
export function isMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ESTALE'
}

async function touch(path: string): Promise<void> {
  const now = new Date()
  await utimes(path, now, now)
  // A cached name can still lead to a removed file, because this process has it open.
  if ((await lstat(path)).nlink === 0) throw Object.assign(new Error(`${path} was removed`), { code: 'ENOENT' })
}

function socketPath(holderPath: string): string {
  return holderPath.replace(/\.\w+$/, '.sock')
}
