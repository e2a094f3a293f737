import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { delayResponse } from './delay-response.ts'

type Handler = (response: ServerResponse) => unknown

const LAST_CHUNK = Buffer.from('0\r\n\r\n')

let handler: Handler
const server = createServer((_, response) => {
  response.sendDate = false
  handler(response)
})
beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'))
afterAll(() => void server.close())

/** The bytes of the response. */
function responseOf(given: Handler): Promise<string> {
  handler = given
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  socket.write('GET / HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n')
  return text(socket)
}

/** Node.js 26 merges the writes of one tick into one chunk, so a delay may move the boundaries. They have no meaning in HTTP. */
function withoutChunks(response: string): string {
  const head = response.slice(0, response.indexOf('\r\n\r\n') + 4)
  if (!head.includes('Transfer-Encoding: chunked')) return response
  let body = ''
  let rest = Buffer.from(response.slice(head.length))
  while (!rest.equals(LAST_CHUNK)) {
    const start = rest.indexOf('\r\n') + 2
    const end = start + Number(`0x${rest.subarray(0, start - 2)}`)
    expect(end).toBeGreaterThan(start)
    expect(rest.toString('utf8', end, end + 2)).toBe('\r\n')
    body += rest.toString('utf8', start, end)
    rest = rest.subarray(end + 2)
  }
  return head + body
}

async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await setImmediate()
}

const STEPS: Record<string, Handler> = {
  status: (response) => Reflect.set(response, 'statusCode', 409),
  setHeader: (response) => response.setHeader('x-one', 'a'),
  appendHeader: (response) => response.appendHeader('x-one', 'b'),
  removeHeader: (response) => response.removeHeader('x-one'),
  writeHead: (response) => response.writeHead(201, 'Made', { 'x-two': 'c' }),
  writeHeadAndChange: (response) => {
    const headers = { 'x-two': 'd' }
    if (!response.headersSent) response.writeHead(202, headers)
    headers['x-two'] = 'changed'
  },
  statusMessage: (response) => Reflect.set(response, 'statusMessage', 'Other'),
  flushHeaders: (response) => response.flushHeaders(),
  write: (response) => response.write('€'),
  writeMuch: (response) => response.write(Buffer.alloc(70_000, 'x')) || once(response, 'drain'),
  pipe: (response) => pipeline(Readable.from(Array(40).fill('y'.repeat(5_000))), response, { end: false }),
  wait: () => turns(2),
}

test('a delayed response has the same headers and body as a plain one, and its handler sees the same state and errors', async () => {
  const programs = fc.array(fc.constantFrom(...Object.keys(STEPS)), { maxLength: 8 })
  const property = fc.asyncProperty(programs, fc.option(fc.string()), fc.nat(6), async (steps, last, delayTurns) => {
    const run = async (isDelayed: boolean): Promise<unknown> => {
      const seen: unknown[] = []
      const bytes = await responseOf(async (response) => {
        if (isDelayed) delayResponse(response, () => turns(delayTurns))
        for (const step of steps) {
          const error = await (async () => void (await STEPS[step]!(response)))().catch(({ code }) => code)
          seen.push([step, error, response.headersSent, response.writableEnded])
        }
        response.end(last ?? undefined)
        seen.push([response.headersSent, response.writableEnded, response.finished])
        response.statusCode = 500
      })
      return { message: withoutChunks(bytes), seen }
    }
    expect(await run(true)).toEqual(await run(false))
  })
  await fc.assert(property)
})

test('nothing is sent before the wait has ended, and a header that it adds arrives', async () => {
  const bytes = await responseOf((response) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    const { writeHead } = response
    let report = 'early'
    response.writeHead = (status: number) => Reflect.apply(writeHead, response, [status, { report }])
    delayResponse(response, () => promise)
    response.end('body')
    report = 'late'
    resolve()
  })
  expect(bytes).toMatch(/report: late\r\n.*body/s)
})

test.each<[string, Handler]>([
  ['response.destroy()', (response) => response.destroy()],
  ['socket.destroy()', (response) => response.socket!.destroy()],
  ['socket.end()', (response) => response.socket!.end()],
])('a response arrives although %s follows it', async (_, close) => {
  const bytes = await responseOf((response) => {
    delayResponse(response, () => turns(3))
    close(response.end('body'))
  })
  expect(bytes).toMatch(/^HTTP.1.1 200 .*body$/s)
})

test('the first chunk of a stream arrives although the stream fails during the wait', async () => {
  const bytes = await responseOf(async (response) => {
    delayResponse(response, () => turns(3))
    response.write('first')
    await turns(1)
    response.destroy()
  })
  expect(bytes).toContain('first')
})

test('a call that Node refuses leads to status 500, with a warning', async () => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  const bytes = await responseOf((response) => {
    delayResponse(response, () => turns(1))
    response.end(123)
  })
  expect([bytes, warning.mock.calls[0]?.[0]]).toEqual([
    expect.stringMatching(/^HTTP.1.1 500 /),
    expect.stringContaining('could not be sent'),
  ])
})
