import { expect, test } from 'vitest'
import { Cancellation, LazyBeginOptions } from './cancellation.ts'

test('a signal has the first reason, whether it was made before the abort or after it', () => {
  const reason = new Error('the time is over')
  const [early, late] = [new Cancellation(), new Cancellation()]
  const { signal } = early
  for (const cancellation of [early, late]) {
    cancellation.abort(reason)
    cancellation.abort(new Error('closed'))
  }
  expect([signal.reason, late.signal.reason]).toEqual([reason, reason])
})

test('a listener that an earlier one removes is not called', () => {
  const cancellation = new Cancellation()
  const called: string[] = []
  const removed = () => called.push('removed')
  cancellation.addEventListener('abort', () => cancellation.removeEventListener('abort', removed))
  cancellation.addEventListener('abort', removed)
  cancellation.addEventListener('abort', () => called.push('kept'))
  cancellation.abort(new Error('closed'))
  expect(called).toEqual(['kept'])
})

test('a resource that wraps ours can copy the options, or give a signal of its own', () => {
  const cancellation = new Cancellation()
  const options = new LazyBeginOptions(cancellation, 'serializable')
  const { signal } = new AbortController()
  expect(LazyBeginOptions.signalOf(options)).toBe(cancellation)
  expect(LazyBeginOptions.signalOf({ ...options })).toBe(cancellation.signal)
  expect(LazyBeginOptions.signalOf({ ...options, signal })).toBe(signal)
})
