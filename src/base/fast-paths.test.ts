import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from './bytes.ts'
import { makeTxid, parseTxid, txidFromBytes, txidToBytes } from './ids.ts'

test('a txid comes back from its sixteen bytes, which are its hex digits', async () => {
  const randomBytes = fc.uint8Array({ minLength: 10, maxLength: 10 })
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 2 ** 48 - 1 }), randomBytes, fc.nat(5), (unixMs, random, offset) => {
      const txid = parseTxid(makeTxid(unixMs, random))
      const bytes = Buffer.alloc(offset + 16)
      txidToBytes(txid, bytes, offset)
      expect(bytes.toString('hex', offset)).toBe(txid.replaceAll('-', ''))
      expect(txidFromBytes(bytes, offset)).toBe(txid)
    }),
  )
})

test('every text is its length in bytes and its UTF-8, short and plain or not', async () => {
  const text = fc.oneof(
    fc.string({ maxLength: 100 }),
    fc.string({ unit: fc.constantFrom('a', 'ü', '日', '🚂'), maxLength: 100 }),
  )
  await fc.assert(
    fc.property(text, fc.nat(3), (written, capacity) => {
      const writer = new ByteWriter(capacity)
      writer.u8(7)
      writer.text(written)
      writer.u8(9)
      const utf8 = Buffer.from(written, 'utf8')
      const length = Buffer.from([utf8.length >> 8, utf8.length & 255])
      expect(Buffer.concat([Buffer.from([7]), length, utf8, Buffer.from([9])]).equals(writer.finish())).toBe(true)
    }),
  )
})

test('a text that was read is the text that was written', () => {
  for (const written of ['', 'flights', 'x'.repeat(96), 'x'.repeat(97), `${'x'.repeat(95)}ü`, '日本'.repeat(50)]) {
    const writer = new ByteWriter(1)
    writer.text(written)
    const reader = new ByteReader(writer.finish())
    expect(reader.text()).toBe(written)
    reader.finish()
  }
})

test('a name reads as a text does, whichever names were read before it', async () => {
  // Few bytes, so that names share their slots; among them halves of "é".
  const bytes = fc.array(fc.constantFrom(0x61, 0x62, 0xc3, 0xa9, 0xe9), { maxLength: 4 })
  await fc.assert(
    fc.property(bytes, (content) => {
      const field = Buffer.from([0, content.length, ...content])
      expect(new ByteReader(field).name()).toBe(new ByteReader(field).text())
    }),
    { numRuns: 3_000 },
  )
})
