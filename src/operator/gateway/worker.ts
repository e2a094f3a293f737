// The gateway's thread: see start-gateway.ts.
import { parentPort, workerData } from 'node:worker_threads'
import { pino } from 'pino'
import { LOG_HOOKS } from '../../base/index.ts'
import { Authorizer } from '../../coordinator/access/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { DurationHistogram } from '../http-thread/index.ts'
import { serveGateway } from './serve-gateway.ts'

/** Each report wakes the coordinator's thread. */
const REPORT_MS = 1_000

const requests = new DurationHistogram()
let report: NodeJS.Timeout | undefined

function answered(route: string, status: number, durationMs: number): void {
  requests.add(`${route}\n${status}`, durationMs)
  if (report !== undefined) return
  report = setTimeout(() => {
    report = undefined
    parentPort?.postMessage(requests.series)
  }, REPORT_MS)
}

const config = workerData as ServerConfig
const { cluster, node, log, http, metrics } = config
const logger = pino({ level: log.level, hooks: LOG_HOOKS, base: { cluster, node } })
const access = new Authorizer(config)
const close = await serveGateway(config, access, logger, metrics && answered)
parentPort?.on('message', (message: 'close' | { readonly workerData: ServerConfig }) => {
  if (message === 'close') void close().then(() => process.exit())
  else access.rules = message.workerData.access
})
logger.info({ listen: http?.listen }, `the HTTP gateway listens on ${http?.listen}`)
parentPort?.postMessage('listening')
