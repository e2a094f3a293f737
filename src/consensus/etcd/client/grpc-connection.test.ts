import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from '../../../base/index.ts'
import { LocalEtcd } from '../../../demo/local-databases/index.ts'
import { GrpcConnection } from './grpc-connection.ts'

test('a connection that is closed while it connects does not end the process', async () => {
  const server = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const uncaught = vi.fn()
  process.on('uncaughtExceptionMonitor', uncaught)
  onTestFinished(() => {
    process.off('uncaughtExceptionMonitor', uncaught)
    server.close()
  })
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const connection = new GrpcConnection(endpoint, undefined, systemClock)
  connection.close()
  await pause(200)
  expect(uncaught).not.toHaveBeenCalled()
  expect(connection.isUsable).toBe(false)
})

/** Runs `code` with the built client in a process of its own. @throws unless that process exits by itself with code 0 */
async function runWithClient(endpoint: string, code: string): Promise<void> {
  const built = (path: string): string => JSON.stringify(new URL(`../../../../dist/${path}`, import.meta.url).href)
  const program = `
    import { systemClock } from ${built('base/index.js')}
    import { EtcdClient } from ${built('consensus/etcd/client/client.js')}
    const client = new EtcdClient({ endpoints: [${JSON.stringify(endpoint)}] }, systemClock)
    const read = () => client.transact({ success: [{ kind: 'range', key: 'any' }] })
    ${code}
    client.close()`
  // glibc overwrites freed memory, so that its use crashes sooner.
  const options = { env: { ...process.env, MALLOC_PERTURB_: '165' }, timeout: 80_000 }
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], options)
}

test('the process survives thousands of reconnections to a member without a leader', {
  tags: ['slow', 'etcd'],
}, async () => {
  const etcd = await LocalEtcd.start({ members: 2 })
  onTestFinished(() => etcd.stop())
  await etcd.members[1]!.kill()
  await runWithClient(
    etcd.endpoints[0]!,
    `await Promise.all([() => client.keepLeaseAlive(1), read, read].map(async (call) => {
        for (let count = 0; count < 2500; count++) {
          await call().catch(() => {})
          await new Promise((resolve) => setTimeout(resolve, Math.random() * 4))
        }
      }))`,
  )
})

test('a member whose machine is down does not keep the process alive', { tags: ['slow', 'linux'] }, async () => {
  // Linux drops connection attempts while a listener's backlog is full. This listener never accepts.
  const listener = execFile(process.execPath, [
    '--eval',
    `const server = net.createServer().listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
        fs.writeSync(1, String(server.address().port))
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100_000)
        process.exit()
      })`,
  ])
  onTestFinished(() => void listener.kill('SIGKILL'))
  const [port] = await once(listener.stdout!, 'data')
  await runWithClient(
    `http://127.0.0.1:${port}`,
    'for (let count = 0; count < 3; count++) await read().catch(() => {})',
  )
})
