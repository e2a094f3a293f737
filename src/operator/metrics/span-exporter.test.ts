import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { silentLogger, systemClock } from '../../base/index.ts'
import { SpanExporter } from './span-exporter.ts'

const SPAN = { name: 'span', traceId: '1', spanId: '2', parentId: undefined, fromMs: 1, toMs: 2, attributes: {} }

/** An exporter and its collector. `answer` gets the number of each request, from 1. */
async function exporting(
  answer: (response: ServerResponse, number: number) => unknown,
  { user = '', query = '', headers = {} } = {},
) {
  const requests: { readonly headers: IncomingHttpHeaders; readonly body: string }[] = []
  const collector = createServer(async (request, response) => {
    answer(response, requests.push({ headers: request.headers, body: await text(request) }))
  }).listen(0, '127.0.0.1')
  await once(collector, 'listening')
  const lines: string[] = []
  const note = (...parts: unknown[]) => void lines.push(JSON.stringify(parts))
  const url = `http://${user}127.0.0.1:${(collector.address() as AddressInfo).port}/v1/traces${query}`
  // No time limit ends, however busy the machine is.
  vi.stubEnv('OTEL_EXPORTER_OTLP_TIMEOUT', '600000')
  const clock = { ...systemClock, after: () => ({ timer: undefined }) }
  const exporter = new SpanExporter(
    { url, headers },
    { cluster: 'trips' },
    { ...silentLogger, warn: note, info: note },
    clock,
  )
  onTestFinished(async () => {
    await exporter.close()
    collector.close()
    vi.unstubAllEnvs()
  })
  return { exporter, requests, lines }
}

test('an exporter that closes while the collector takes earlier spans sends the last ones too', async () => {
  const mayAnswer = Promise.withResolvers<void>()
  const { exporter, requests } = await exporting((response) => mayAnswer.promise.then(() => response.end()))
  exporter.write({ ...SPAN, name: 'first' })
  await expect.poll(() => requests).toHaveLength(1)
  exporter.write({ ...SPAN, name: 'last' })
  const closed = exporter.close()
  mayAnswer.resolve()
  await closed
  expect(requests.map(({ body }) => body)).toEqual([
    expect.stringContaining('"first"'),
    expect.stringContaining('"last"'),
  ])
})

test('the collector gets the headers and the credentials of the URL, and the logger gets no secret', async () => {
  const given = { user: 'shop:secret%40%@', query: '?key=secret', headers: { 'x-api-key': 'secret' } }
  const { exporter, requests, lines } = await exporting((response) => response.writeHead(401).end('secret'), given)
  exporter.write(SPAN)
  await exporter.close()
  await expect.poll(() => lines).toEqual([expect.stringContaining('it answered 401')])
  expect(requests[0]?.headers).toMatchObject({ authorization: `Basic ${btoa('shop:secret@%')}`, 'x-api-key': 'secret' })
  expect(lines[0]).not.toContain('secret')
})

test('spans are sent again after the collector was busy', async () => {
  const { exporter, requests, lines } = await exporting((response, number) =>
    response.writeHead([429, 503][number - 1] ?? 200, { 'retry-after': '0' }).end('{}'),
  )
  exporter.write(SPAN)
  await exporter.close()
  await expect.poll(() => requests.map(({ body }) => body)).toEqual(Array(3).fill(requests[0]?.body))
  expect(lines).toEqual([])
})

test('a full queue is reported once, and is sent in small requests', async () => {
  const { exporter, requests, lines } = await exporting((response) => response.end('{}'))
  for (let n = 0; n < 10_010; n++) exporter.write(SPAN)
  const counts = () => requests.map(({ body }) => body.split('"name":"span"').length - 1)
  await expect.poll(() => lines).toEqual([expect.stringContaining('are lost'), expect.stringContaining('again')])
  await expect.poll(() => counts().reduce((sum, count) => sum + count)).toBe(10_000)
  expect(Math.max(...counts())).toBe(512)
})
