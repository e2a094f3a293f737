import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { Network } from './network.ts'

test.for([
  ['both', 'deliver', '', 'XA COMMIT', 'XA COMMIT'],
  ['both', 'reset', '', '', ''],
  ['replies', 'deliver', 'XA COMMIT', 'XA COMMIT', 'XA COMMIT'],
  ['replies', 'reset', 'XA COMMIT', 'XA COMMIT', ''],
] as const)(
  'a partition of %s that ends with %s holds the request that started it',
  async ([holds, end, during, after, reply]) => {
    let received = ''
    const echo = createServer((socket) => {
      socket.on('error', () => {})
      socket.on('data', (bytes) => {
        if (bytes.includes('XA COMMIT')) received += bytes
        socket.end(bytes)
      })
    })
    await once(echo.listen(0, '127.0.0.1'), 'listening')
    const network = new Network()
    onTestFinished(() => {
      network.close()
      echo.close()
    })
    const dial = async (from: string): Promise<Socket> =>
      connect(await network.listen(from, 'server', (echo.address() as AddressInfo).port), '127.0.0.1')

    const victim = await dial('victim')
    const replies = victim.toArray()
    await new Promise<void>((resolve) => {
      const fire = (): void => resolve(network.cut({ separates: (from) => from === 'victim', holds }))
      network.arm({ matches: (_from, _to, step) => step === 'COMMIT', fire })
      victim.write('XA COMMIT')
    })
    await expect.poll(() => received).toBe(during)
    // Another client is not affected. Its round trip also lets the proxy read the victim's reply.
    const other = await dial('other')
    other.write('ping')
    expect(String(await other.toArray())).toBe('ping')
    expect([received, victim.bytesRead, victim.closed]).toEqual([during, 0, false])

    expect(network.heal(end)).toBe(1)
    expect(String(await replies)).toBe(reply)
    expect(received).toBe(after)
  },
)
