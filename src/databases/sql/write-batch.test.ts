import { once } from 'node:events'
import { Writable } from 'node:stream'
import { expect, test } from 'vitest'
import { ambience, outside } from './context/context.ts'
import {
  OTHER_SESSIONS_MIN,
  POOR_WINDOWS_MAX,
  PREEMPTIONS_MIN,
  SESSIONS_MIN,
  SessionUse,
  TURNS_MAX,
  WINDOW_WRITES,
  WriteBatch,
  writeBatch,
} from './write-batch.ts'

const SETTLING_WRITES = (POOR_WINDOWS_MAX + 1) * WINDOW_WRITES

function open(sessions = SESSIONS_MIN) {
  const time = { nowMs: 1_000 }
  const tasks: (() => void)[] = []
  const cpu = { preemptions: 0, perWindow: PREEMPTIONS_MIN }
  const preemptions = () => {
    cpu.preemptions += cpu.perWindow
    return cpu.preemptions
  }
  const batch = new WriteBatch({ monotonicMs: () => time.nowMs }, (task) => tasks.push(task), preemptions)
  batch.sessions = sessions
  const sent: string[] = []
  const socket = (onWrite = () => {}) => {
    const stream = new Writable({
      write(chunk, _encoding, done) {
        sent.push(String(chunk))
        onWrite()
        done()
      },
    })
    return (text: string) => {
      batch.hold(stream)
      stream.write(text)
    }
  }
  const endTurn = () => {
    for (const task of tasks.splice(0)) task()
  }
  /** @returns in how many of the turns a write was held */
  const countHeld = (turns: number, turnMs: number) => {
    let held = 0
    for (let turn = 0; turn < turns; turn++) {
      socket()('x')
      if (sent.length === 0) held += 1
      endTurn()
      time.nowMs += turnMs
      expect(sent.splice(0)).toEqual(['x'])
    }
    return held
  }
  return { batch, cpu, sent, socket, endTurn, countHeld }
}

test('writes wait for the end of the turn, and those of one socket keep their order', () => {
  const { sent, socket, endTurn } = open()
  const [left, right] = [socket(), socket()]
  left('a')
  right('b')
  left('c')
  expect(sent).toEqual([])
  endTurn()
  expect(sent).toEqual(['a', 'c', 'b'])
})

test.each([
  { until: 'it stops growing', sessions: 100, writes: 2, turns: 3 },
  { until: 'its last turn', sessions: 100, writes: 50, turns: TURNS_MAX },
  { until: 'few other sessions are left', sessions: OTHER_SESSIONS_MIN + 3, writes: 50, turns: 4 },
])('a batch that gets a write in each turn waits until $until', ({ sessions, writes, turns }) => {
  const { sent, socket, endTurn } = open(sessions)
  for (let turn = 0; turn < turns; turn++) {
    if (turn < writes) socket()('x')
    expect(sent).toEqual([])
    endTurn()
  }
  expect(sent).toHaveLength(Math.min(writes, turns))
})

test('with few sessions nothing waits', () => {
  expect(open(SESSIONS_MIN - 1).countHeld(10, 0)).toBe(0)
})

test('the number of sessions that a batch needs can be raised', () => {
  const { batch, countHeld } = open()
  batch.sessionsMin += 1
  expect(countHeld(10, 0)).toBe(0)
})

test('writes wait only while other processes compete for the CPU', () => {
  const { cpu, countHeld } = open()
  const heldWith = (perWindow: number) => {
    cpu.perWindow = perWindow
    countHeld(SETTLING_WRITES, 0.1)
    return countHeld(1_000, 0.1)
  }
  expect([PREEMPTIONS_MIN, PREEMPTIONS_MIN - 1, PREEMPTIONS_MIN].map(heldWith)).toEqual([1_000, 0, 1_000])
})

test('a write that a flush causes is sent in the next turn', () => {
  const { sent, socket, endTurn } = open()
  socket(() => socket()('b'))('a')
  endTurn()
  endTurn()
  expect(sent).toEqual(['a', 'b'])
})

test('while other work keeps the event loop busy no write waits, and afterwards all do again', () => {
  const { countHeld } = open()
  countHeld(SETTLING_WRITES, 0.2)
  expect(countHeld(1_000, 0.2)).toBe(1_000)
  countHeld(SETTLING_WRITES, 1)
  expect(countHeld(1_000, 1)).toBe(0)
  countHeld(SETTLING_WRITES, 0.2)
  expect(countHeld(1_000, 0.2)).toBe(1_000)
})

test('one pause does not end the batches', () => {
  const { countHeld } = open()
  countHeld(SETTLING_WRITES, 0.1)
  countHeld(1, 1_000)
  expect(countHeld(1_000, 0.1)).toBe(1_000)
})

test('a socket is not written in the context of the caller that began the batch', async () => {
  const { socket, endTurn } = open()
  const contexts: unknown[] = []
  socket(() => contexts.push(ambience()))('x')
  await outside(endTurn)
  expect(contexts).toEqual([undefined])
})

test('a custom stream that throws fails alone, and the other sockets are sent', async () => {
  const { batch, sent, socket, endTurn } = open()
  const closed = new Error('the tunnel is closed')
  const tunnel = new Writable({
    write() {
      throw closed
    },
  })
  batch.hold(tunnel)
  tunnel.write('a')
  socket()('b')
  endTurn()
  expect(sent).toEqual(['b'])
  expect(await once(tunnel, 'error')).toEqual([closed])
})

test('a driver without a socket is left alone', () => {
  const { batch, endTurn } = open()
  expect(() => {
    for (const other of [undefined, null, {}, { cork() {} }]) batch.hold(other)
    endTurn()
  }).not.toThrow()
})

test('a session counts once, and not after its end', () => {
  // Other test files in this process may have left branches open.
  const others = writeBatch.sessions
  const use = new SessionUse()
  const counts = (['begin', 'begin', 'end', 'end', 'begin'] as const).map((step) => {
    use[step]()
    return writeBatch.sessions - others
  })
  expect(counts).toEqual([1, 1, 0, 0, 0])
})
