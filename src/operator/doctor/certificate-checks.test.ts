import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import { checkServedCertificates } from './certificate-checks.ts'

const YEAR_MS = 365 * 86_400_000

test('the doctor judges the certificate that a coordinator shows: its time, and whether it is for the address', async () => {
  const server = createServer({ key: readFileSync(pemFile('node-key')), cert: readFileSync(pemFile('node')) })
  onTestFinished(() => void server.close())
  // All of 127.0.0.0/8 is this machine, and the certificate is for 127.0.0.1 alone.
  await new Promise<void>((resolve) => server.listen(0, '0.0.0.0', resolve))
  const { port } = server.address() as AddressInfo
  const look = async (address: string, atMs: number): Promise<readonly string[]> => {
    const answer = { address, status: undefined, error: undefined, askedMs: 0, answeredMs: 0 }
    const options = { timeoutMs: 60_000, tls: { ca: pemFile('other-authority') } }
    const found = await checkServedCertificates([answer], options, atMs)
    return found.map(({ level, what, subject }) => `${level} ${what} (${subject})`)
  }
  const now = Date.now()
  expect(await look(`127.0.0.1:${port}`, now)).toEqual([`ok certificate (coordinator at 127.0.0.1:${port})`])
  expect(await look(`127.0.0.1:${port}`, now + 200 * YEAR_MS)).toEqual([
    `error certificateExpired (coordinator at 127.0.0.1:${port})`,
  ])
  expect(await look(`127.0.0.2:${port}`, now)).toEqual([
    `error certificateAddress (coordinator at 127.0.0.2:${port})`,
    `ok certificate (coordinator at 127.0.0.2:${port})`,
  ])
})
