import { join } from 'node:path'
import { expect, test } from 'vitest'
import { programOf } from '../../scripts/lib/needs.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { concordat } from '../support/program.support.ts'
import { PYTHON_EXAMPLE, ServiceProcess } from './http-services.support.ts'

const SECRET = 'a secret of this test'

async function startPayments(): Promise<ServiceProcess> {
  const directory = testFolder()
  const [port = 0] = await freePorts(1)
  const payments = new ServiceProcess('payments', port, [programOf('python'), PYTHON_EXAMPLE], {
    CLUSTER: 'check',
    NAME: 'payments',
    DATABASE: join(directory, 'payments.db'),
    SECRET,
    PORT: String(port),
    ACCOUNTS: 'ada=100',
  })
  await payments.start()
  return payments
}

test('concordat participant check finds nothing wrong with the Python example', { tags: ['python'] }, async () => {
  const { url } = await startPayments()
  const flags = ['--cluster', 'check', '--name', 'payments', '--secret', SECRET]
  const call = ['--call', `${url}/charge`, '--data', '{"account":"ada","amount":1}', '--state', `${url}/accounts`]
  const all = await concordat(['participant', 'check', `${url}/concordat`, ...flags, ...call, '--json'])
  const { ok, verdicts } = JSON.parse(all.stdout) as { ok: boolean; verdicts: { level: string }[] }
  expect([all.code, ok, verdicts.length], all.stdout).toEqual([0, true, 21])
  expect(verdicts.filter(({ level }) => level !== 'ok')).toEqual([])
})

test('concordat participant check says what is wrong, and ends with 1', { tags: ['python'] }, async () => {
  const { url } = await startPayments()
  const flags = ['--cluster', 'check', '--name', 'payments', '--secret', 'another secret than its own']
  const { code, stdout } = await concordat(['participant', 'check', `${url}/concordat`, ...flags])
  expect(code).toBe(1)
  expect(stdout).toMatch(/WRONG +it answers authorized requests.*\n.*401 \(SERVICE_UNAUTHORIZED/)
  expect((await concordat(['participant', 'check', url, '--name', 'payments'])).code).toBe(2)
})
