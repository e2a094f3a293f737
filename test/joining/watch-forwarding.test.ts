import { channel } from 'node:diagnostics_channel'
import { expect, onTestFinished, test, vi } from 'vitest'
import { watchForwarding } from '../../src/participant/joining/watch-forwarding.ts'

// The messages are those of undici 5.29. forwarding.test.ts covers the version in Node.
test.each([
  ['accept: */*\r\nConcordat-Tx: ticket\r\nx-id: 1\r\n', [[{ a: 'b' }, 'ticket']]],
  ['x-concordat-tx: other\r\n', []],
])('finds only the ticket in the headers %j', (headers, calls) => {
  const listener = vi.fn()
  onTestFinished(watchForwarding(() => ({ noteRequest: () => {}, noteResponse: listener })))
  const response = { headers: [Buffer.from('A'), Buffer.from('b')], statusCode: 200 }
  channel('undici:request:headers').publish({ request: { headers }, response })
  expect(listener.mock.calls).toEqual(calls)
})
