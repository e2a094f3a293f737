import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { MemoryDisk } from '../../lab/fakes/memory-disk.ts'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { configSchema } from '../../src/coordinator/config/config.ts'
import { CoordinatorServer } from '../../src/coordinator/server/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { newTxid } from '../support/decisions.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { concordat } from '../support/program.support.ts'

/** Longer than a test may take. */
const timeoutMs = 3_600_000
const rulesWith = (token: string) => {
  const sha256 = createHash('sha256').update(token).digest('hex')
  return { tokens: [{ name: 'shop', role: 'application' as const, sha256 }] }
}
const DENIED = { code: 'REQUEST_REFUSED', refusal: 'ACCESS_DENIED', retryable: false }

/** Nothing listens at the second address. */
const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
const refusals: string[] = []
let server: CoordinatorServer
beforeAll(async () => {
  const members = [{ id: 1, address: addresses[0] }]
  const config = configSchema.parse({ cluster: 'trips', node: 1, data: '/data', members, access: rulesWith('right') })
  const observers = [{ refused: (code: string) => void refusals.push(code) }]
  server = await CoordinatorServer.start(config, silentLogger, { disk: new MemoryDisk(), observers })
})
afterAll(() => server.stop())

function connect(token: string, more: { readonly cluster?: string } = {}) {
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) }
  const client = new Concordat({ coordinators: addresses, token, logger, ...more })
  onTestFinished(() => client.close())
  return { client, warnings }
}

test.each([{}, { cluster: 'trips' }])('a client (%j) with a wrong token is refused without waiting', async (more) => {
  const { client, warnings } = connect('wrong', more)
  await expect(client.ping({ timeoutMs })).rejects.toMatchObject(DENIED)
  await expect(client.outcome(newTxid(), { timeoutMs })).rejects.toThrow(/token that is not in access\.tokens/)
  await expect(client.uncommitted(newTxid(), []), 'the outbox must not guess').rejects.toMatchObject(DENIED)
  expect(warnings).toEqual([expect.stringContaining('ACCESS_DENIED')])
  expect(refusals.splice(0), 'for the metrics').toContain('ACCESS_DENIED')
})

test('a connected client is refused once its token is revoked, and works again once it is restored', async () => {
  const { client } = connect('right')
  await client.ping({ timeoutMs })
  server.setAccess(rulesWith('another'))
  await expect.poll(() => client.ping({ timeoutMs }).catch((error: unknown) => error)).toMatchObject(DENIED)
  server.setAccess(rulesWith('right'))
  await expect.poll(() => client.ping({ timeoutMs }).catch(String)).toBeUndefined()
})

test.each([['status'], ['members', 'list'], ['backup']])(
  '`%s` with a wrong token exits with code 1',
  async (...command) => {
    const file = command[0] === 'backup' ? [join(testFolder(), 'backup')] : []
    const flags = ['--coordinators', addresses.join(','), '--token', 'wrong', '--timeout', String(timeoutMs)]
    const { code, stdout, stderr } = await concordat([...command, ...file, ...flags])
    expect(code).toBe(1)
    expect(stdout + stderr).toContain('ACCESS_DENIED')
    expect(stdout + stderr).not.toMatch(/does not answer \(the connection was refused|no leader/i)
  },
)
