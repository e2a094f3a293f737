import { expect, onTestFinished, test } from 'vitest'
import { silentLogger } from '../../base/index.ts'
import { HttpThread } from './http-thread.ts'

/** @param text the thread's program */
function start(text: string, errors: string[] = []): Promise<HttpThread> {
  const source = encodeURIComponent(`import { parentPort } from 'node:worker_threads';${text}`)
  const program = new URL(`data:text/javascript,${source}`)
  const plan = { name: 'the gateway', key: 'http', listen: '127.0.0.1:7480', program, workerData: {}, onMessage() {} }
  return HttpThread.start(plan, { ...silentLogger, error: (_, message) => void errors.push(message) })
}

test('a thread that fails is started again, and the coordinator goes on', async () => {
  const errors: string[] = []
  const text = "parentPort.postMessage('listening'); setTimeout(() => { throw new Error('out of order') }, 9)"
  const thread = await start(text, errors)
  onTestFinished(() => thread.close())
  await expect.poll(() => errors[1]).toBe('the gateway failed: out of order')
})

test('a thread that can not listen is a mistake in the configuration', async () => {
  await expect(start("throw Object.assign(new Error(), { code: 'EADDRINUSE' })")).rejects.toThrow(
    "http.listen: 127.0.0.1:7480 can't be used: another program listens there",
  )
})
