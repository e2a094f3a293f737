import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { arbitraries } from '../../../lab/support/wire/arbitraries.ts'
import { ended, hello, hungUp, peerHello, received, TestWorld, until } from '../../../lab/support/wire/world.ts'
import { ByteWriter, CodecError, makeTxid, type NodeId } from '../../base/index.ts'
import type { Term } from '../index.ts'
import { encodeFrame } from './codec.ts'
import type { Connection } from './connection.ts'
import { ConnectionClosedError, FrameTooLargeError, PeerSilentError, ProtocolError } from './errors.ts'
import { FRAME_BODY_BYTES_MAX } from './frame.ts'
import { type Message, PROTOCOL_MINOR } from './messages.ts'
import type { ByteStream, Network } from './network.ts'

let world: TestWorld
beforeEach(() => {
  world = new TestWorld()
})
afterEach(() => world.close())

const txid = makeTxid(1_700_000_000_000, Buffer.alloc(10, 1))

function admin(json: string, requestId = 1): Message {
  return { kind: 'admin', requestId, method: 'm', json }
}

function frame(message: Message): Buffer {
  const writer = new ByteWriter()
  encodeFrame(message, writer)
  return Buffer.from(writer.finish())
}

/** Notes the size of each write and each destroy that reaches a stream. */
function watched(network: Network, writes: number[], destroyed: () => void = () => {}): Network {
  const watch = (stream: ByteStream): ByteStream => {
    const write = stream.write.bind(stream)
    const destroy = stream.destroy.bind(stream)
    return Object.assign(stream, {
      write(buffer: Buffer) {
        writes.push(buffer.length)
        return write(buffer)
      },
      destroy() {
        destroyed()
        destroy()
      },
    })
  }
  return {
    listen: (options, onStream) => network.listen(options, (stream) => onStream(watch(stream))),
    connect: async (options) => watch(await network.connect(options)),
  }
}

/** Both ends of one open connection. */
async function both(dialled: Parameters<TestWorld['dial']>[0] = {}): Promise<[Connection, Connection]> {
  const near = await world.dial(dialled)
  await until(() => world.accepted.length > 0)
  return [near, world.accepted.at(-1)!]
}

test('a peer with a newer minor version gets messages', async () => {
  await world.listen()
  const [near, far] = await both({ hello: { ...peerHello, protocolMinor: PROTOCOL_MINOR + 3 } })
  const message: Message = { kind: 'timeoutNow', from: 1 as NodeId, to: 2 as NodeId, term: 3 as Term }
  const arrived = received(near, 1)
  expect(far.send(message)).toBe(true)
  expect(await arrived).toEqual([message])
})

describe('sending', () => {
  test('messages arrive in the order in which they were sent', async () => {
    await world.listen()
    const [near, far] = await both()
    const arrived = received(far, 1000)
    for (let i = 0; i < 1000; i++) near.send(admin(`${i}`, i))
    expect(await arrived).toEqual(Array.from({ length: 1000 }, (_, i) => admin(`${i}`, i)))
  })

  test('any messages of a client reach the listener unchanged', async () => {
    await world.listen()
    const [near, far] = await both()
    const message = fc.oneof(
      arbitraries.commit,
      arbitraries.inquire,
      arbitraries.abort,
      arbitraries.ack,
      arbitraries.vote,
    )
    await fc.assert(
      fc.asyncProperty(fc.array(message, { minLength: 1, maxLength: 20 }), async (messages) => {
        const arrived = received(far, messages.length)
        for (const each of messages) near.send(each)
        expect(await arrived).toEqual(messages)
      }),
      { numRuns: 50 },
    )
  })

  test('all messages of a turn are sent in one write', async () => {
    const writes: number[] = []
    await world.listen()
    const [near, far] = await both({ network: watched(world.network, writes) })
    writes.length = 0
    const arrived = received(far, 300)
    for (let i = 0; i < 100; i++) near.send(admin('x', i))
    await Promise.resolve()
    expect(writes).toEqual([100 * frame(admin('x')).length])
    for (let i = 0; i < 200; i++) near.send(admin('x', i))
    expect(writes.length).toBe(1)
    await arrived
    expect(writes.length).toBe(2)
  })

  test('a message of several megabytes arrives in order between small ones', async () => {
    await world.listen()
    const [near, far] = await both()
    const arrived = received(far, 3)
    const large = 'x'.repeat(FRAME_BODY_BYTES_MAX - 100)
    for (const json of ['a', large, 'b']) near.send(admin(json))
    expect((await arrived).map((each) => (each as { json: string }).json.length)).toEqual([1, large.length, 1])
  })

  test('a message that is too large throws an error and does not affect others', async () => {
    await world.listen()
    const [near, far] = await both()
    const arrived = received(far, 2)
    near.send(admin('before'))
    expect(() => near.send(admin('x'.repeat(FRAME_BODY_BYTES_MAX)))).toThrow(FrameTooLargeError)
    expect(() => near.send({ kind: 'ack', txid, branches: new Array(65).fill(0) })).toThrow(CodecError)
    near.send(admin('after'))
    expect(await arrived).toEqual([admin('before'), admin('after')])
  })
})

describe('the queue is limited', () => {
  test('send returns false when the reader stops, and memory stays limited', async () => {
    await world.listen({ limits: { queueBytesMax: 1024 * 1024 } })
    const socket = await world.raw()
    socket.pause()
    socket.write(frame(hello))
    await until(() => world.accepted.length === 1)
    const far = world.accepted[0]!
    const message: Message = { kind: 'adminResult', requestId: 1, json: 'x'.repeat(10_000) }
    let sent = 0
    while (far.send(message)) {
      sent += 1
      if (sent % 20 === 0) await new Promise((resolve) => setImmediate(resolve))
    }
    expect(far.bytesQueued).toBeGreaterThanOrEqual(1024 * 1024)
    expect(far.bytesQueued).toBeLessThan(1024 * 1024 + 2 * 10_100)
    // Once the reader goes on, there is room again, and nothing of what was taken is lost.
    let bytes = 0
    socket.on('data', (chunk) => {
      bytes += chunk.length
    })
    socket.resume()
    await until(() => bytes > sent * frame(message).length)
    expect(far.send(message)).toBe(true)
  })
})

describe('silence', () => {
  test('a peer that stops answering is closed', async () => {
    await world.listen({ limits: { heartbeatMs: 20 } })
    const socket = await world.raw()
    socket.write(frame(hello))
    socket.resume()
    await until(() => world.accepted.length === 1)
    expect(await ended(world.accepted[0]!)).toBeInstanceOf(PeerSilentError)
    expect(world.listener!.connections.size).toBe(0)
  })

  test('heartbeats keep an idle connection open, and its user does not see them', async () => {
    await world.listen({ limits: { heartbeatMs: 30 } })
    const [near, far] = await both()
    const seen: Message[] = []
    near.onMessage = far.onMessage = (message) => seen.push(message)
    await new Promise((resolve) => setTimeout(resolve, 300))
    expect([near.isOpen, far.isOpen]).toEqual([true, true])
    expect(seen).toEqual([])
  })
})

describe('bad peers after the handshake', () => {
  async function closedBy(bytes: Buffer, first: Message = hello): Promise<Error> {
    await world.listen()
    const socket = await world.raw()
    socket.write(frame(first))
    await until(() => world.accepted.length === 1)
    const far = world.accepted[0]!
    far.onMessage = () => {}
    const closed = hungUp(socket)
    const end = ended(far)
    socket.write(bytes)
    await closed
    return end
  }

  test('an announced frame above the limit', async () => {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(FRAME_BODY_BYTES_MAX + 2, 0)
    expect((await closedBy(length)).message).toMatch(/a frame of 4194306 bytes was announced/)
  })

  test('a malformed frame', async () => {
    const error = await closedBy(Buffer.from('0000000420ffffff', 'hex'))
    expect(error).toBeInstanceOf(ProtocolError)
    expect(error.cause).toBeInstanceOf(CodecError)
  })

  test('Raft from a client', async () => {
    const vote = { kind: 'requestVoteResponse', from: 1, to: 2, term: 1, preVote: false, voteGranted: true } as Message
    expect((await closedBy(frame(vote))).message).toMatch(/not allowed from this role/)
  })

  test('a second hello', async () => {
    expect((await closedBy(frame(hello))).message).toMatch(/not allowed from this role/)
  })

  test('an answer from a client', async () => {
    expect((await closedBy(frame({ kind: 'leader', leader: undefined }))).message).toMatch(/not allowed/)
  })
})

test('coordinators send Raft messages in both directions of one connection', async () => {
  await world.listen()
  const [near, far] = await both({ hello: peerHello })
  const message = {
    kind: 'requestVote',
    from: 2,
    to: 1,
    term: 3,
    preVote: true,
    lastLogIndex: 4,
    lastLogTerm: 2,
    leadershipTransfer: false,
  } as Message
  const there = received(far, 1)
  const back = received(near, 1)
  near.send(message)
  far.send(message)
  expect([...(await there), ...(await back)]).toEqual([message, message])
})

describe('closing', () => {
  test('messages sent before close arrive, and both sides are informed of the end once', async () => {
    await world.listen()
    const [near, far] = await both()
    const reasons: Error[] = []
    near.onClose = (reason) => reasons.push(reason)
    far.onClose = (reason) => reasons.push(reason)
    const arrived = received(far, 50)
    for (let i = 0; i < 50; i++) near.send(admin('x', i))
    near.close('done')
    expect(near.send(admin('late'))).toBe(false)
    near.close('again')
    expect((await arrived).length).toBe(50)
    await until(() => reasons.length >= 2)
    await new Promise((resolve) => setTimeout(resolve, 20))
    expect(reasons.length).toBe(2)
    expect(reasons[0]!.message).toMatch(/done/)
    expect(reasons.every((each) => each instanceof ConnectionClosedError)).toBe(true)
  })

  test('onClose that is set in the turn of the end is called once', async () => {
    await world.listen()
    const near = await world.dial()
    const reasons: Error[] = []
    near.close()
    near.onClose = (reason) => reasons.push(reason)
    await until(() => reasons.length > 0)
    await new Promise((resolve) => setImmediate(resolve))
    expect(reasons).toHaveLength(1)
  })

  test('onClose that is set after the end is still called', async () => {
    await world.listen()
    const [near] = await both()
    near.close('over')
    await new Promise((resolve) => setTimeout(resolve, 10))
    expect((await ended(near)).message).toMatch(/over/)
  })

  test('no message is delivered after close, even from the same chunk', async () => {
    await world.listen()
    const [near, far] = await both()
    const seen: Message[] = []
    far.onMessage = (message) => {
      seen.push(message)
      far.close()
    }
    for (let i = 0; i < 10; i++) near.send(admin('x', i))
    await ended(near)
    expect(seen.length).toBe(1)
  })

  test('a peer that does not read cannot keep a closed connection open', async () => {
    let destroyed = 0
    const network = watched(world.network, [], () => {
      destroyed += 1
    })
    await world.listen({ network })
    const socket = await world.raw()
    socket.pause()
    socket.write(frame(hello))
    await until(() => world.accepted.length === 1)
    const far = world.accepted[0]!
    for (let i = 0; i < 1000; i++) far.send({ kind: 'adminResult', requestId: i, json: 'x'.repeat(10_000) })
    far.close()
    expect(destroyed).toBe(0)
    await until(() => destroyed === 1)
  })
})
