import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import { NodeHttpExchange } from './http-exchange.ts'

test('the authority of services is read again when its file changes', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'cdt-ca-'))
  const server = createServer(
    { key: readFileSync(pemFile('node-key')), cert: readFileSync(pemFile('node')) },
    (_, response) => response.end('yes'),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const ca = join(folder, 'ca.pem')
  copyFileSync(pemFile('other-authority'), ca)
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const exchange = new NodeHttpExchange({ url, ca, idleMax: 1 })
  onTestFinished(() => {
    exchange.close()
    server.close()
    rmSync(folder, { recursive: true })
  })
  const signal = new AbortController().signal
  const ask = () => exchange.send({ method: 'GET', target: '/v1', headers: {}, body: '', bytesMax: 100, signal })
  await expect(ask()).rejects.toThrow(/can’t be reached/)
  copyFileSync(pemFile('authority'), ca)
  expect(await ask()).toMatchObject({ status: 200, text: 'yes' })
})
