import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { KeyValueStore, KvValue } from '../../src/databases/kv/index.ts'
import { Fleet } from '../support/fleet.support.ts'
import { KvProcess } from './key-value.support.ts'

const VALUES = 3_000
const VALUE_BYTES = 50_000
const DATA_BYTES = VALUES * VALUE_BYTES
/** Writes at a time. */
const WRITERS = 8
/** The heap is a third of the data. Values are beside it, in buffers: those are measured. */
const SMALL = ['env', 'NODE_OPTIONS=--max-old-space-size=48 --max-semi-space-size=1', 'MALLOC_ARENA_MAX=2']

const all = Array.from({ length: VALUES }, (_, number) => number)
const rewritten = all.filter((number) => number % 50 === 0)

function keyOf(number: number): string {
  return `big/${String(number).padStart(4, '0')}`
}

function bytesOf(number: number): Buffer {
  return Buffer.alloc(VALUE_BYTES, `${number % 50 === 0 ? 'second' : 'first'} ${number} `)
}

/** What a process has for itself, without the files that the kernel maps and may drop. 0 where the system does not tell. */
function ownBytes(pid: number): number {
  try {
    const [, kilobytes] = /RssAnon:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
    return Number(kilobytes ?? 0) * 1_024
  } catch {
    return 0
  }
}

async function write(store: KeyValueStore, numbers: readonly number[], value: (number: number) => KvValue) {
  const left = [...numbers]
  const writer = async (): Promise<void> => {
    for (let number = left.shift(); number !== undefined; number = left.shift()) {
      await store.put(keyOf(number), value(number))
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, writer))
}

test('a participant with less memory than data writes, reads old and new, and goes on after kill -9', {
  tags: ['long'],
}, async () => {
  // A lone participant needs no coordinator.
  const fleet = await Fleet.prepare({ size: 1 })
  const participant = await KvProcess.start(fleet, 'archive', { limits: { checkpointBytes: 1_000_000 } })
  await participant.end('SIGTERM')
  await participant.restart(SMALL)
  const store = participant.store(60_000)
  let peakBytes = 0
  const looking = setInterval(() => {
    peakBytes = Math.max(peakBytes, ownBytes(participant.pid))
  }, 10)
  try {
    await write(store, all, (number) => (rewritten.includes(number) ? 'first' : bytesOf(number)))
    await write(store, rewritten, bytesOf)
    let number = 0
    for (let from: string | undefined = ''; from !== undefined;) {
      const page = await store.scan({ from })
      for (const { key, value } of page.entries) {
        expect(key).toBe(keyOf(number))
        expect(bytesOf(number).equals(value as Uint8Array), key).toBe(true)
        number += 1
      }
      from = page.next
    }
    expect(number).toBe(VALUES)
    await participant.kill()
    await participant.restart(SMALL)
    for (const number of all.filter((each) => each % 25 === 0)) {
      expect(bytesOf(number).equals((await store.get(keyOf(number))) as Uint8Array), keyOf(number)).toBe(true)
    }
    await store.put(keyOf(1), 'third')
    expect(await store.get(keyOf(1))).toBe('third')
  } finally {
    clearInterval(looking)
  }
  // Half of that is usual. Were all of the data in memory, it would be nearly twice as much.
  expect(peakBytes).toBeLessThan(DATA_BYTES)
})
