import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { NodeHttpExchange } from './http-exchange.ts'

const pem = (name: string): string => fileURLToPath(new URL(`../../transport/fixtures/${name}.pem`, import.meta.url))

test('the authority of services is read again when its file changes', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'cdt-ca-'))
  const server = createServer({ key: readFileSync(pem('node-key')), cert: readFileSync(pem('node')) }, (_, response) =>
    response.end('yes'),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const ca = join(folder, 'ca.pem')
  copyFileSync(pem('other-authority'), ca)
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
  copyFileSync(pem('authority'), ca)
  expect(await ask()).toMatchObject({ status: 200, text: 'yes' })
})
