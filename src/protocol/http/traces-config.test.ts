import { expect, test } from 'vitest'
import { tracesSchema } from './traces-config.ts'

const url = 'https://collector.example/v1/traces'

test.each([
  [{ url, headers: { 'x key': 'secret' } }, 'expected the name of an HTTP header'],
  [{ url, headers: { 'x-key': 'secret\r\nx-other: 1' } }, 'on one line'],
  [{ url, headers: { 'Content-Type': 'secret' } }, 'set by the exporter'],
  [{ url: 'https://shop:secret@collector.example', headers: { Authorization: 'secret' } }, 'keep only one'],
  [{ url: 'shop:secret@collector.example' }, 'expected a URL'],
])('a collector that no request could reach is refused, without its secrets: %j', (traces, message) => {
  const { error } = tracesSchema.safeParse(traces)
  expect(error?.message).toContain(message)
  expect(error?.message).not.toContain('secret')
})
