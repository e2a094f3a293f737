import { expect, test } from 'vitest'
import { packed } from './buffers.ts'

test('small parts of large buffers get one buffer of their own size', () => {
  const parts = ['one', '', 'three'].map((text) =>
    Buffer.concat([Buffer.alloc(5_000), Buffer.from(text)]).subarray(5_000),
  )
  const own = packed(parts)
  expect(own.map((part) => Buffer.from(part).toString())).toEqual(['one', '', 'three'])
  expect(own.map((part) => part.buffer.byteLength)).toEqual([8, 8, 8])
})

test('parts that fill most of their buffer are not copied', () => {
  const whole = new Uint8Array(10)
  const parts = [whole.subarray(0, 4), whole.subarray(4, 9)]
  expect(packed(parts)).toBe(parts)
  expect(packed([])).toEqual([])
})
