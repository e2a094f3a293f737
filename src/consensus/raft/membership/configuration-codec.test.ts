import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { configurations, ids } from '../../../../lab/raft/configurations.ts'
import { CodecError } from '../../../base/index.ts'
import { EMPTY_CONFIGURATION, simpleConfiguration } from './configuration.ts'
import { decodeConfiguration, encodeConfiguration } from './configuration-codec.ts'

const NO_CONTEXT = new Uint8Array(0)

test('a decoded configuration equals the encoded one', async () => {
  await fc.assert(
    fc.property(configurations, fc.uint8Array({ maxLength: 40 }), (configuration, context) => {
      expect(decodeConfiguration(encodeConfiguration({ configuration, context }))).toEqual({ configuration, context })
    }),
  )
})

test('the bytes of a configuration are those of docs and fixtures', () => {
  const configuration = { ...simpleConfiguration(ids(1, 2), ids(3)), rebuilding: ids(3), retired: ids(0x1234) }
  const bytes = encodeConfiguration({ configuration, context: Uint8Array.of(0xaa, 0xbb) })
  expect(Buffer.from(bytes).toString('hex')).toBe(
    ['01', '000200010002', '0000', '00010003', '0000', '00010003', '00011234', '00000002aabb'].join(''),
  )
})

test('a configuration without members can be encoded: a node that waits to be added has one', () => {
  const data = { configuration: EMPTY_CONFIGURATION, context: NO_CONTEXT }
  expect(decodeConfiguration(encodeConfiguration(data))).toEqual(data)
})

test('a decoded context does not keep the buffer of its entry alive', () => {
  const bytes = encodeConfiguration({ configuration: simpleConfiguration(ids(1)), context: Uint8Array.of(7) })
  const { context } = decodeConfiguration(bytes)
  bytes.fill(0)
  expect(context).toEqual(Uint8Array.of(7))
})

test('a truncated configuration is refused, and so is one with an extra byte', async () => {
  await fc.assert(
    fc.property(configurations, fc.uint8Array({ maxLength: 10 }), (configuration, context) => {
      const bytes = encodeConfiguration({ configuration, context })
      for (let length = 0; length < bytes.length; length++) {
        expect(() => decodeConfiguration(bytes.slice(0, length))).toThrow(CodecError)
      }
      expect(() => decodeConfiguration(Uint8Array.of(...bytes, 0))).toThrow(CodecError)
    }),
    { numRuns: 30 },
  )
})

test('another version, the node id 0, and members that contradict each other are refused', () => {
  const bytes = encodeConfiguration({ configuration: simpleConfiguration(ids(1, 2)), context: NO_CONTEXT })
  expect(() => decodeConfiguration(bytes.map((byte, at) => (at === 0 ? 2 : byte)))).toThrow('format 2')
  expect(() => decodeConfiguration(bytes.map((byte, at) => (at === 4 ? 0 : byte)))).toThrow('node id 0')
  expect(() => decodeConfiguration(bytes.map((byte, at) => (at === 6 ? 1 : byte)))).toThrow('named twice')
})

test('any bytes either decode to a configuration that encodes to the same bytes, or are refused as malformed', async () => {
  const noise = fc.oneof(
    fc.uint8Array({ maxLength: 60 }),
    // Near misses get further into the decoder.
    fc.tuple(configurations, fc.nat(), fc.nat(255)).map(([configuration, at, byte]) => {
      const bytes = encodeConfiguration({ configuration, context: Uint8Array.of(1, 2, 3) })
      bytes[at % bytes.length] = byte
      return bytes
    }),
  )
  await fc.assert(
    fc.property(noise, (bytes) => {
      try {
        expect(Buffer.from(encodeConfiguration(decodeConfiguration(bytes)))).toEqual(Buffer.from(bytes))
      } catch (error) {
        expect(error).toBeInstanceOf(CodecError)
      }
    }),
    { numRuns: 3000 },
  )
})
