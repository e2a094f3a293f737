import { expect, test } from 'vitest'
import { Prng } from '../../../base/index.ts'
import { encodeStatements } from './extended-messages.ts'

const CHARACTERS = ['a', '\x7f', 'é', '€', '😀']

test('lengths count the bytes of UTF-8, in statements and in values', () => {
  const prng = new Prng(1)
  const draw = (length: number) => Array.from({ length }, () => CHARACTERS[prng.below(CHARACTERS.length)]).join('')
  for (const length of [0, 1, 2, 255, 256, 70_000]) {
    const [text, value] = [draw(length), draw(length)]
    const bytes = encodeStatements([{ text, values: [value] }], undefined, { described: undefined, syncs: true })
    const bodies = new Map<string, Buffer>()
    for (let at = 0; at < bytes.length; at += 1 + bytes.readInt32BE(at + 1))
      bodies.set(String.fromCharCode(bytes[at]!), bytes.subarray(at + 5, at + 1 + bytes.readInt32BE(at + 1)))

    expect([...bodies.keys()]).toEqual(['P', 'B', 'E', 'S'])
    expect(bodies.get('P')!.toString()).toBe(`\0${text}\0\0\0`)
    expect(bodies.get('B')!.readInt32BE(6)).toBe(Buffer.byteLength(value))
    expect(bodies.get('B')!.subarray(10, -2).toString()).toBe(value)
  }
})
