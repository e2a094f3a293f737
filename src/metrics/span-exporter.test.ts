import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { deferred, silentLogger } from '../base/index.ts'
import { SpanExporter } from './span-exporter.ts'

const SPAN = { traceId: '1', spanId: '2', parentId: undefined, fromMs: 1, toMs: 2, attributes: {} }

test('an exporter that closes while the collector takes earlier spans sends the last ones too', async () => {
  const bodies: string[] = []
  const [arrived, mayAnswer] = [deferred(), deferred()]
  const collector = createServer(async (request, response) => {
    bodies.push(await text(request))
    arrived.resolve()
    await mayAnswer.promise
    response.end()
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void collector.close())
  await once(collector, 'listening')
  const url = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`
  const exporter = new SpanExporter(url, { cluster: 'trips' }, silentLogger)
  exporter.write({ ...SPAN, name: 'first' })
  await arrived.promise
  exporter.write({ ...SPAN, name: 'last' })
  const closed = exporter.close()
  mayAnswer.resolve()
  await closed
  expect(bodies).toEqual([expect.stringContaining('"first"'), expect.stringContaining('"last"')])
})
