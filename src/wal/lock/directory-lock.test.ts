import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { lockDirectory } from './directory-lock.ts'
import type { LockSettings } from './holder-file.ts'

const CONTAINER = ['--pid', '--net', '--mount-proc', '--fork', '--kill-child']

/** With this interval no lease expires during a test, so only the kernel can tell that a holder has exited. */
const NO_LEASE = { heartbeatMs: 3_600_000 }
const NO_FLOCK = { flockCommand: 'no-such-command' }
/** A network file system whose locks do not reach other hosts. */
const LEASE_ONLY = { ...NO_FLOCK, isLocal: false }

/** Opens a log, and appends each line of its input. */
const PROGRAM = `
  import { createInterface } from 'node:readline'
  import { diskWith } from '../disk.ts'
  import { lockDirectory } from './directory-lock.ts'
  import { nodeDisk } from '../node-disk.ts'
  import { Wal } from '../wal.ts'
  const [directory, settings] = JSON.parse(process.argv[2])
  const disk = diskWith(nodeDisk, { lock: (path) => lockDirectory(path, settings) })
  const records = []
  Wal.open({
    disk, directory, identity: { clusterId: 'test', nodeId: 1 }, segmentBytesMax: 8192,
    onRecord: ({ payload }) => records.push(Buffer.from(payload).toString()),
    onFailure: (error) => console.log(error.code, error.message),
  }).then((wal) => {
    console.log(['open', ...records].join(' '))
    createInterface({ input: process.stdin }).on('line', (line) => {
      try {
        wal.append([{ type: 1, payload: Buffer.from(line) }], () => console.log('durable'))
      } catch {}
    })
  }, (error) => console.log(error.code, error.message))
`

let root: string
let directory: string
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'concordat-lock-'))
  // Bundled once, because each of the many processes would otherwise compile the sources.
  const stdin = { contents: PROGRAM, resolveDir: fileURLToPath(new URL('.', import.meta.url)) }
  buildSync({ stdin, bundle: true, platform: 'node', format: 'esm', outfile: join(root, 'program.mjs') })
})
beforeEach(() => {
  directory = mkdtempSync(join(root, 'data-'))
})
afterAll(() => rmSync(root, { recursive: true, force: true }))

interface Container {
  nextLine(): Promise<string>
  append(record: string): void
  signal(signal: NodeJS.Signals): void
  kill(): Promise<void>
  /** Closes the input, and resolves to the exit code. */
  endInput(): Promise<number>
}

/** Runs the program as pid 1 of its own pid, network and mount namespaces. */
function startContainer(settings: Partial<LockSettings>, path = directory): Container {
  const command = [process.execPath, join(root, 'program.mjs'), JSON.stringify([path, settings])]
  const child = spawn('unshare', [...CONTAINER, ...command])
  const exited = once(child, 'exit')
  onTestFinished(() => void child.kill('SIGKILL'))
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const signal = (name: NodeJS.Signals): void => {
    const pid = Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'), 10)
    process.kill(pid, name)
  }
  return {
    nextLine: async () => (await lines.next()).value!,
    append: (record) => void child.stdin.write(`${record}\n`),
    signal,
    async kill() {
      signal('SIGKILL')
      await exited
    },
    async endInput() {
      child.stdin.end()
      return (await exited)[0]
    },
  }
}

async function startHolder(settings: Partial<LockSettings>, path = directory): Promise<Container> {
  const holder = startContainer(settings, path)
  expect(await holder.nextLine()).toBe('open')
  holder.append('first')
  expect(await holder.nextLine()).toBe('durable')
  return holder
}

describe.each([
  ['with the flock command', NO_LEASE],
  ['without the flock command', { ...NO_LEASE, ...NO_FLOCK }],
])('containers %s', { tags: ['containers'] }, (_, settings) => {
  test('a holder excludes other containers and the host until it is killed, even while it is paused', async () => {
    // Longer than a socket address.
    const path = join(directory, 'long'.repeat(40))
    const holder = await startHolder(settings, path)
    expect(await startContainer(settings, path).nextLine()).toMatch(/^WAL_LOCKED .* process 1 in another container/)
    holder.signal('SIGSTOP')
    await expect(lockDirectory(path, settings)).rejects.toMatchObject({ code: 'WAL_LOCKED', pid: 1 })
    await holder.kill()
    expect(await startContainer(settings, path).nextLine()).toBe('open first')
    expect(readdirSync(path).filter((name) => name.startsWith('lock.1'))).toEqual([])
  })

  test('a holder on the host excludes a container until it releases the lock', async () => {
    const release = await lockDirectory(directory, settings)
    expect(await startContainer(settings).nextLine()).toMatch(/^WAL_LOCKED/)
    await release()
    expect(readdirSync(directory)).toEqual(['lock.1'])
    await startHolder(settings)
  })

  test('exactly one of several containers takes over from a killed one', async () => {
    await (await startHolder(settings)).kill()
    const lines = await Promise.all([1, 2, 3].map(() => startContainer(settings).nextLine()))
    expect(lines.map((line) => line.split(' ')[0]).sort()).toEqual(['WAL_LOCKED', 'WAL_LOCKED', 'open'])
  })

  test('the lock does not keep a process alive, and ends with it', async () => {
    expect(await (await startHolder(settings)).endInput()).toBe(0)
    await (await lockDirectory(directory, settings))()
  })
})

describe('containers', { tags: ['containers'] }, () => {
  test('fs.cpSync copies the directory of a running container, and the copy is not locked', async () => {
    await startHolder(NO_LEASE)
    const copy = `${directory}.copy`
    // The log creates spare segments in the background.
    cpSync(directory, copy, { recursive: true, verbatimSymlinks: true, filter: (path) => !path.endsWith('.tmp') })
    await (await lockDirectory(copy, NO_LEASE))()
  })

  test('where the kernel cannot tell, heartbeats exclude a contender', async () => {
    await startHolder({ ...LEASE_ONLY, heartbeatMs: 20 })
    // The contender is so patient that a slow holder cannot fail the test.
    const contender = lockDirectory(directory, { ...LEASE_ONLY, heartbeatMs: 5000 })
    await expect(contender).rejects.toMatchObject({ code: 'WAL_LOCKED' })
  })

  test('a holder that is paused for longer than its lease loses the lock, and writes nothing more', async () => {
    const settings = { ...LEASE_ONLY, heartbeatMs: 50 }
    const paused = await startHolder(settings)
    // Otherwise it would fail for another reason: the successor removes the spare segment that it is creating.
    await expect.poll(() => readdirSync(directory), { timeout: 240_000 }).toContain('000000000003.wal')
    paused.signal('SIGSTOP')
    const successor = startContainer(settings)
    expect(await successor.nextLine()).toBe('open first')
    successor.append('second')
    expect(await successor.nextLine()).toBe('durable')
    paused.append('late')
    paused.signal('SIGCONT')
    expect(await paused.nextLine()).toMatch(/^WAL_FAILED .*another process has taken over/)
    await successor.kill()
    expect(await startContainer(settings).nextLine()).toBe('open first second')
  })

  test('a holder that was paused for longer than its lease continues if no process took over', async () => {
    const holder = await startHolder({ ...LEASE_ONLY, heartbeatMs: 20 })
    holder.signal('SIGSTOP')
    holder.append('second')
    await new Promise((resolve) => setTimeout(resolve, 100))
    holder.signal('SIGCONT')
    expect(await holder.nextLine()).toBe('durable')
  })

  test('an idle log fails when an earlier release, which cannot see its container, takes over', async () => {
    const holder = await startHolder({ heartbeatMs: 20 })
    symlinkSync('1 00000000-0000/1', join(directory, 'lock.2'))
    rmSync(join(directory, 'lock.1'))
    expect(await holder.nextLine()).toMatch(/^WAL_FAILED .*another process has taken over/)
  })
})

test('a holder whose lock was deleted and taken again does not release the lock of its successor', async () => {
  const release = await lockDirectory(directory)
  rmSync(directory, { recursive: true })
  mkdirSync(directory)
  onTestFinished(await lockDirectory(directory))
  await release()
  await expect(lockDirectory(directory)).rejects.toMatchObject({ code: 'WAL_LOCKED' })
})

test('a holder keeps its lease when the directory is moved', async () => {
  const release = await lockDirectory(directory, NO_LEASE)
  renameSync(directory, `${directory}.moved`)
  await expect(release.lease?.confirm()).resolves.toBeUndefined()
  renameSync(`${directory}.moved`, directory)
  await release()
})
