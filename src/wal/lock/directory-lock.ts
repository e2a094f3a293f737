import { readdir, rename, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { DirectoryLock } from '../disk.ts'
import { WalLockedError } from '../errors.ts'
import {
  createHolderFile,
  type HolderFile,
  holderFiles,
  holderNumber,
  isMissing,
  type LockSettings,
  type OwnHolderFile,
  probeHolder,
} from './holder-file.ts'
import { isOnLocalFileSystem } from './kernel-locks.ts'
import { RenewedLease, waitForGracePeriod, watchLease } from './lease.ts'
import { createLink, draftNumber, readLink } from './lock-link.ts'
import { findProcess, ownProcessName, parseProcessName, pidScope } from './process-identity.ts'

/**
 * The lock on a data directory. docs/internals/disk.md lists what it guarantees.
 *
 * The holder is named in `lock.<n>` with the highest n: a symbolic link with the target `<pid> <start>`. The system
 * creates a link together with its content in one step, only if the name is free, and even on a full disk. On
 * Windows it is a file with the same content.
 *
 * A process that finds a stale `lock.<n>` takes over by creating `lock.<n+1>`, which only one process can do, and then
 * checks whether there is a higher one. The highest link is never removed. Even a release only changes its target, so a
 * slow process cannot take a number that was already used.
 *
 * A pid means nothing in another container or on another host. So a process creates a holder file before its link, and
 * contenders use that file to decide whether the link is stale. A link without one comes from a release before
 * 0.4, which compares only pids. A contender applies the first row that matches:
 *
 * | it finds | result |
 * |---|---|
 * | a released link | takes the lock |
 * | a process with the link's pid and start time; a held flock; a listening socket or pipe | WAL_LOCKED |
 * | that pid with an unknown start time, unless the pipe is closed or the file is from another pid namespace | WAL_LOCKED |
 * | a holder file from its own pid namespace and boot, or none | takes the lock |
 * | a free flock or a closed socket, on a local file system | takes the lock |
 * | a heartbeat in time (lease.ts) | WAL_LOCKED |
 * | no heartbeat | takes the lock, and waits for the grace period |
 */
const LOCK_NAME = /^lock\.(\d{1,15})$/
const PENDING_NAME = /^lock\.\d+\.released$/

/** A process that wants the lock of `directory`. */
interface Contender extends LockSettings {
  readonly directory: string
  /** The target of its link. */
  readonly name: string
  readonly scope: string
}

export function isLockFile(name: string): boolean {
  return LOCK_NAME.test(name) || PENDING_NAME.test(name) || (holderNumber(name) ?? draftNumber(name)) !== undefined
}

/**
 * Takes the directory's lock; resolves to a function that releases it.
 *
 * @throws WalLockedError while a live process holds it
 */
export async function lockDirectory(path: string, settings: Partial<LockSettings> = {}): Promise<DirectoryLock> {
  // The lease is renewed by path, and the application may change its working directory.
  const directory = resolve(path)
  const contender: Contender = {
    directory,
    name: await ownProcessName(),
    scope: await pidScope(),
    flockCommand: 'flock',
    heartbeatMs: 1000,
    isLocal: await isOnLocalFileSystem(directory),
    ...settings,
  }
  for (;;) {
    const top = await topNumber(directory)
    const state = top === 0 ? 'free' : await refuseIfHeld(contender, top)
    if (state === 'changed') continue
    const file = await claim(contender, top + 1)
    // Another process was faster: check again which one holds the lock.
    if (file === undefined) continue
    const lock = hold(contender, top + 1, file)
    try {
      await removeLocksUpTo(directory, top)
      if (state === 'expired') await waitForGracePeriod(contender.heartbeatMs)
      return lock
    } catch (error) {
      await lock().catch(() => undefined)
      throw error
    }
  }
}

/** `free`: the holder has exited or released the lock. `expired`: it sends no heartbeats, but may only be paused. */
async function refuseIfHeld(contender: Contender, number: number): Promise<'free' | 'expired' | 'changed'> {
  const { directory, scope } = contender
  const link = `${directory}/lock.${number}`
  const holder = parseProcessName(await targetOf(link))
  if (holder === undefined) return 'free'
  // Listed after the link was read, because the file was created before it.
  const files = holderFiles(directory, await readdir(directory), number)
  const isForeign = files.length > 0 && files.every((file) => file.scope !== scope)
  const found = await findProcess(holder)
  // Without start times, any process with this pid counts as the holder: it is better to refuse than to share.
  // Windows reuses pids too quickly for that, so there the holder's pipe decides.
  if (found === 'running' || (found === 'pidInUse' && !isForeign && !(await areClosedPipes(files, contender)))) {
    throw new WalLockedError(directory, holder.pid, link, isForeign)
  }
  const undecided: HolderFile[] = []
  for (const file of files) {
    const state = await probeHolder(file, contender)
    if (state === 'held') throw new WalLockedError(directory, holder.pid, link, isForeign)
    const hasExited = file.scope === scope || (state === 'free' && contender.isLocal)
    if (!hasExited) undecided.push(file)
  }
  if (undecided.length === 0) return 'free'
  const lease = await watchLease(undecided, contender.heartbeatMs)
  if (lease === 'renewed') throw new WalLockedError(directory, holder.pid, link, isForeign)
  return lease === 'expired' ? 'expired' : 'changed'
}

async function areClosedPipes(files: readonly HolderFile[], settings: LockSettings): Promise<boolean> {
  if (files.length === 0 || files.some(({ kind }) => kind !== 'pipe')) return false
  const states = await Promise.all(files.map((file) => probeHolder(file, settings)))
  return states.every((state) => state === 'free')
}

/** Creates a holder file and then `lock.<number>`. Undefined if another process has this number or a higher one. */
async function claim(contender: Contender, number: number): Promise<OwnHolderFile | undefined> {
  const { directory } = contender
  let file: OwnHolderFile | undefined
  try {
    file = await createHolderFile(directory, number, contender.scope, contender)
    const isCreated = await createLink(contender.name, `${directory}/lock.${number}`)
    if (isCreated && (await topNumber(directory)) <= number) return file
  } catch (error) {
    await file?.remove().catch(() => undefined)
    // The holder of a higher number removes our file, possibly while we are still preparing it.
    if (isMissing(error) && (await topNumber(directory)) > number) return undefined
    throw error
  }
  await file.remove()
  return undefined
}

function hold(contender: Contender, number: number, file: OwnHolderFile): DirectoryLock {
  const link = `${contender.directory}/lock.${number}`
  const lease = new RenewedLease(contender.heartbeatMs, () => renew(contender, link, file))
  const release = async (): Promise<void> => {
    await lease.stop()
    try {
      if (lease.isLost) return
      await createLink('released', `${link}.released`)
      await rename(`${link}.released`, link)
    } finally {
      await file.remove()
    }
  }
  let released: Promise<void> | undefined
  return Object.assign(() => (released ??= release()), { lease })
}

/** Sends a heartbeat. Resolves to an error if another process has taken the lock. */
async function renew(contender: Contender, link: string, file: OwnHolderFile): Promise<Error | undefined> {
  const { directory } = contender
  try {
    await file.touch()
    // An earlier release that takes over removes only the link.
    if ((await readLink(link)) === contender.name) return undefined
  } catch (error) {
    // A full copy-on-write file system can refuse a heartbeat. That must not stop a log that the kernel protects.
    if (!isMissing(error) && contender.isLocal && file.kind !== 'lease') return undefined
    if (!isMissing(error)) throw error
  }
  const top = await topNumber(directory).catch((error) => (isMissing(error) ? 0 : Promise.reject(error)))
  // Without any link there is no successor: the directory was moved or removed.
  return top === 0 ? undefined : new Error(`another process has taken over ${directory}`)
}

async function removeLocksUpTo(directory: string, top: number): Promise<void> {
  for (const name of await readdir(directory)) {
    const number = linkNumber(name) ?? holderNumber(name) ?? draftNumber(name)
    if (number !== undefined && number <= top) await rm(`${directory}/${name}`, { force: true })
  }
}

/** The highest number of a link; 0 if there is none. */
async function topNumber(directory: string): Promise<number> {
  return Math.max(0, ...(await readdir(directory)).map((name) => linkNumber(name) ?? 0))
}

function linkNumber(name: string): number | undefined {
  const number = LOCK_NAME.exec(name)?.[1]
  return number === undefined ? undefined : Number(number)
}

/** Empty if a newer holder has removed the link, or if it is neither a link nor a file (EINVAL). */
async function targetOf(link: string): Promise<string> {
  try {
    return await readLink(link)
  } catch (error) {
    if (isMissing(error) || (error as NodeJS.ErrnoException).code === 'EINVAL') return ''
    throw error
  }
}
