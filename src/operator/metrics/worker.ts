// The thread that serves metrics and probes. However many requests come, it asks the coordinator's thread for each path
// at most twice a second.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { ConnectionLimit } from '../../protocol/wire/index.ts'
import type { ProbeResponse } from './metrics-server.ts'

const PATHS = ['/livez', '/readyz', '/metrics']
const FRESH_MS = 500
const WAIT_MS_MAX = 5_000
const CONNECTIONS_MAX = 500
const TIMEOUTS = { requestTimeout: WAIT_MS_MAX, headersTimeout: WAIT_MS_MAX, connectionsCheckingInterval: WAIT_MS_MAX }
const STALLED = { code: 503, text: `the coordinator has not answered for ${WAIT_MS_MAX / 1_000} s\n` }

const answers = new Map<string, Promise<ProbeResponse>>()
const asked = new Map<string, (answer: ProbeResponse) => void>()

function read(method: string | undefined, path: string): ProbeResponse | Promise<ProbeResponse> {
  if (method !== 'GET' && method !== 'HEAD') return { code: 405, text: 'only GET and HEAD are allowed\n' }
  if (!PATHS.includes(path)) return { code: 404, text: 'not found; the paths are /livez, /readyz and /metrics\n' }
  if (!answers.has(path)) {
    const answer = new Promise<ProbeResponse>((resolve) => asked.set(path, resolve))
    answers.set(path, Promise.race([answer, sleep(WAIT_MS_MAX, STALLED)]))
    void answer.then(() => setTimeout(() => answers.delete(path), FRESH_MS))
    parentPort?.postMessage(path)
  }
  return answers.get(path)!
}

const server = createServer(TIMEOUTS, async ({ method, url = '', socket }, response) => {
  const release = connections.hold(socket)
  const { code, text, type = 'text/plain; charset=utf-8' } = await read(method, url.split('?')[0]!)
  response.writeHead(code, { 'content-type': type, 'cache-control': 'no-store' }).end(text)
  release()
})
const connections = new ConnectionLimit(server, CONNECTIONS_MAX)
await once(server.listen(workerData), 'listening')
parentPort?.on('message', (message: 'close' | (ProbeResponse & { readonly path: string })) =>
  message === 'close' ? process.exit() : asked.get(message.path)?.(message),
)
parentPort?.postMessage('listening')
