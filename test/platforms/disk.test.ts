import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { lockDirectory } from '../../src/wal/lock/directory-lock.ts'
import { Machine, PLATFORMS, type Platform, WINDOWS } from './platforms.support.ts'

async function startMachine(platform: Platform): Promise<Machine> {
  const machine = await Machine.start(platform)
  machine.write('disk.mjs', readFileSync(new URL('disk-program.mjs', import.meta.url), 'utf8'))
  mkdirSync(join(machine.project, 'data'))
  return machine
}

/** Runs an action of the program. @returns the writes and syncs that completed, from the trace events of Node.js */
async function traced(machine: Machine, ...args: readonly string[]): Promise<string[]> {
  const trace = ['--trace-event-categories', 'node.fs.async', '--trace-event-file-pattern', 'trace.json']
  await machine.run([...trace, 'disk.mjs', ...args])
  const { traceEvents } = JSON.parse(readFileSync(join(machine.project, 'trace.json'), 'utf8')) as {
    traceEvents: { name: string; ph: string }[]
  }
  return traceEvents.filter(({ name, ph }) => ph === 'e' && /^(write|fsync)$/.test(name)).map(({ name }) => name)
}

for (const platform of PLATFORMS) {
  describe(platform.name, { tags: platform.tags }, () => {
    test('the directory lock excludes other processes until its holder is killed, and then admits one', async () => {
      const machine = await startMachine(platform)
      const holder = await machine.start(['disk.mjs', 'hold', 'data'])
      expect(await holder.says(/\n(.+)\n/)).toBe('locked')
      expect(await machine.run(['disk.mjs', 'contend', 'data'])).toBe('WAL_LOCKED WAL_LOCKED WAL_LOCKED WAL_LOCKED')
      await holder.kill()
      expect(await machine.run(['disk.mjs', 'contend', 'data'])).toBe('WAL_LOCKED WAL_LOCKED WAL_LOCKED locked')
      expect(readdirSync(join(machine.project, 'data'))).toEqual(['lock.2'])
    })
  })
}

describe(WINDOWS.name, { tags: WINDOWS.tags }, () => {
  test('a holder excludes a process on Linux that shares its directory', async () => {
    const machine = await startMachine(WINDOWS)
    const holder = await machine.start(['disk.mjs', 'hold', 'data'])
    expect(await holder.says(/\n(.+)\n/)).toBe('locked')
    // The contender is so patient that a slow holder cannot fail the test.
    const contender = lockDirectory(join(machine.project, 'data'), { isLocal: true, heartbeatMs: 10_000 })
    await expect(contender).rejects.toMatchObject({ code: 'WAL_LOCKED' })
  })

  test("a killed holder's lock does not block when another process has its pid", async () => {
    const machine = await startMachine(WINDOWS)
    const holder = await machine.start(['disk.mjs', 'hold', 'data'])
    expect(await holder.says(/\n(.+)\n/)).toBe('locked')
    await holder.kill()
    await machine.run(['disk.mjs', 'inheritPid', 'data'])
    expect(readdirSync(join(machine.project, 'data'))).toEqual(['lock.3'])
  })

  test('a durable write is synced before it is acknowledged, instead of relying on a write-through', async () => {
    expect(await traced(await startMachine(WINDOWS), 'write', 'data')).toEqual(['write', 'fsync'])
  })

  test("the doctor's disk probe times writes that are synced", async () => {
    const calls = await traced(await startMachine(WINDOWS), 'probe', 'data')
    expect(calls.join(' ')).toMatch(/^write fsync( write fsync)+$/)
  })

  test('creating two nested directories syncs their two parents, and no other directory', async () => {
    expect(await traced(await startMachine(WINDOWS), 'create', 'data/1/log')).toEqual(['fsync', 'fsync'])
  })
})
