import { expect, test } from 'vitest'
import type { Clock } from '../../base/index.ts'
import { Ticker } from './ticker.ts'

const TICK_MS = 10
const LATE_TICKS_MAX = 5

/** A ticker whose clock and timer move when the test says so. */
class World {
  #nowMs = 0
  #due: { readonly atMs: number; readonly task: () => void } | undefined
  readonly wakes: number[] = []
  readonly ticker: Ticker

  constructor() {
    const clock: Clock = {
      monotonicMs: () => this.#nowMs,
      wallMs: () => 0,
      after: (delayMs, task) => {
        this.#due = { atMs: this.#nowMs + delayMs, task }
        return { timer: undefined }
      },
      every: () => {
        throw new Error('not used')
      },
      cancel: () => {
        this.#due = undefined
      },
    }
    this.ticker = new Ticker(clock, TICK_MS, LATE_TICKS_MAX, () => this.wakes.push(this.#nowMs))
  }

  get dueMs(): number | undefined {
    return this.#due?.atMs
  }

  takeAt(ms: number): number {
    this.#nowMs = ms
    const due = this.#due
    if (due !== undefined && due.atMs <= ms) {
      this.#due = undefined
      due.task()
    }
    return this.ticker.take()
  }
}

test('time that passed is told in whole ticks, and the rest counts later', () => {
  const world = new World()
  world.ticker.wakeWithin(10)
  expect([10, 25, 40, 45, 50].map((ms) => world.takeAt(ms))).toEqual([1, 1, 2, 0, 1])
})

test('it wakes the node once, when it was asked to', () => {
  const world = new World()
  world.ticker.wakeWithin(3)
  world.takeAt(29)
  expect(world.wakes).toEqual([])
  world.takeAt(30)
  world.takeAt(90)
  expect(world.wakes).toEqual([30])
})

test('an earlier moment replaces the timer, and a later one does not', () => {
  const world = new World()
  world.ticker.wakeWithin(3)
  world.ticker.wakeWithin(30)
  expect(world.dueMs).toBe(30)
  world.ticker.wakeWithin(1)
  expect(world.dueMs).toBe(10)
})

test('a late timer is made up for, and after a long pause of the process only a few ticks are', () => {
  const world = new World()
  world.ticker.wakeWithin(3)
  expect(world.takeAt(60)).toBe(6)
  world.ticker.wakeWithin(1)
  expect(world.takeAt(60_000)).toBe(LATE_TICKS_MAX)
  world.ticker.wakeWithin(1)
  expect(world.takeAt(60_010)).toBe(1)
})

test('a stopped ticker has no timer', () => {
  const world = new World()
  world.ticker.wakeWithin(1)
  world.ticker.stop()
  expect(world.dueMs).toBeUndefined()
})
