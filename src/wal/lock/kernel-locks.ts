import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { access, type FileHandle, open, statfs } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { basename, dirname } from 'node:path'

// Two kinds of state that the kernel keeps for exactly as long as a process lives, even a paused one, and that
// processes in other namespaces can observe: a file lock, and a listening socket.

/** `unknown`: the kernel could not be asked. */
export type KernelState = 'held' | 'free' | 'unknown'

/** On Windows the socket is a named pipe, which is not stored in the directory and so works with any file system. */
export const HAS_NAMED_PIPES = process.platform === 'win32'

/** statfs(2) types of file systems that only one kernel can have mounted. */
const LOCAL_FILE_SYSTEMS: ReadonlySet<number> = new Set([
  0xef53, // ext2, ext3, ext4
  0x58465342, // XFS
  0x9123683e, // Btrfs
  0x2fc12fc1, // ZFS
  0xf2f52010, // F2FS
  0xca451a4e, // bcachefs
  0x01021994, // tmpfs
  0x794c7630, // overlayfs
])

/** Whether our kernel sees every process that uses the directory. Elsewhere, `free` proves nothing. */
export async function isOnLocalFileSystem(directory: string): Promise<boolean> {
  if (process.platform !== 'linux') return false
  const stats = await statfs(directory).catch(() => undefined)
  return stats !== undefined && LOCAL_FILE_SYSTEMS.has(stats.type >>> 0)
}

/**
 * Tries flock(2) and reports the state that it found: after `free`, the caller holds the lock until it closes `file`.
 *
 * Node.js has no binding, so the flock(1) command makes the call on an inherited descriptor. The lock belongs to the
 * open file and therefore outlasts the command.
 */
export async function tryFlock(command: string, file: FileHandle, mode: 'exclusive' | 'shared'): Promise<KernelState> {
  // Windows has no flock(1), and would look for a program of this name in the working directory.
  if (process.platform === 'win32') return 'unknown'
  try {
    // Not the application's PATH, in which a package could supply another program of this name.
    const child = spawn(command, ['-n', mode === 'shared' ? '-s' : '-x', '3'], {
      env: { PATH: '/usr/bin:/bin' },
      stdio: ['ignore', 'ignore', 'pipe', file.fd],
    })
    let hasMessage = false
    child.stderr?.on('data', () => (hasMessage = true))
    const [code] = await once(child, 'close')
    if (code === 0) return 'free'
    // BusyBox also exits with code 1 after an error, but a conflict prints no message.
    return code === 1 && !hasMessage ? 'held' : 'unknown'
  } catch {
    return 'unknown'
  }
}

export async function probeFlock(command: string, path: string): Promise<KernelState> {
  const file = await open(path, 'r').catch(() => undefined)
  if (file === undefined) return 'unknown'
  try {
    // Shared, so that two contenders do not mistake each other for the holder.
    return await tryFlock(command, file, 'shared')
  } finally {
    await file.close()
  }
}

/** Listens on a Unix domain socket. Resolves to a function that closes and removes it, or to undefined on failure. */
export async function holdSocket(path: string): Promise<(() => Promise<void>) | undefined> {
  const address = await shortAddress(path)
  if (address === undefined) return undefined
  try {
    const server = createServer((connection) => connection.destroy())
    // Without `exclusive`, the primary process of node:cluster would own the socket.
    await once(server.listen({ path: address.path, exclusive: true, writableAll: true }).unref(), 'listening')
    // A failed accept does not affect the lock.
    server.on('error', () => undefined)
    return async () => {
      await new Promise((resolve) => server.close(resolve))
      await address.close()
    }
  } catch {
    await address.close()
    return undefined
  }
}

export async function probeSocket(path: string): Promise<KernelState> {
  const address = await shortAddress(path)
  if (address === undefined) return 'unknown'
  try {
    const connection = connect(address.path)
    await once(connection, 'connect')
    connection.destroy()
    return 'held'
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // EAGAIN: the backlog of a paused process is full. ENOENT: a normal exit removes the socket, and tar omits it.
    if (code === 'EAGAIN') return 'held'
    return code === 'ECONNREFUSED' || code === 'ENOENT' ? 'free' : 'unknown'
  } finally {
    await address.close()
  }
}

/** A socket address has at most 108 bytes. This one fits, and is valid until it is closed. */
async function shortAddress(path: string): Promise<{ path: string; close(): Promise<void> } | undefined> {
  if (HAS_NAMED_PIPES) return { path: `\\\\.\\pipe\\concordat-${basename(path)}`, close: async () => {} }
  const directory = await open(dirname(path), 'r').catch(() => undefined)
  if (directory === undefined) return undefined
  try {
    await access(`/proc/self/fd/${directory.fd}`)
    return { path: `/proc/self/fd/${directory.fd}/${basename(path)}`, close: () => directory.close() }
  } catch {
    await directory.close()
    return undefined
  }
}
