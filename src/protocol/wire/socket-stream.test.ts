import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { SocketStream } from './socket-stream.ts'

function gathering(): { stream: SocketStream; packets: string[] } {
  const packets: string[] = []
  const socket = new Duplex({
    read: () => {},
    writev: (chunks, done) => {
      packets.push(chunks.map(({ chunk }) => chunk).join(''))
      done()
    },
  })
  return { stream: new SocketStream(socket as Socket, true), packets }
}

test('a stream that gathers sends the writes of one turn together', async () => {
  const { stream, packets } = gathering()
  for (const turn of ['ab', 'cd']) {
    for (const text of turn) await Promise.resolve(stream.write(Buffer.from(text)))
    await nextTurn()
  }
  expect(packets).toEqual(['ab', 'cd'])
})

test('closing sends what was gathered at once, because the process may end next', () => {
  const { stream, packets } = gathering()
  stream.write(Buffer.from('ack'))
  stream.close()
  expect(packets).toEqual(['ack'])
})
