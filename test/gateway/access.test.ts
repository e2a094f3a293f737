// @module-tag slow
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { expect, test } from 'vitest'
import { pemFile } from '../../lab/support/certificates/index.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { gatewayFleet } from './gateway.support.ts'

const pem = (name: string): string => readFileSync(pemFile(name), 'utf8')

interface Credentials {
  readonly certificate?: string
  readonly authorization?: string
}

/** The status of a request, and the code of a refusal. */
function ask(url: string, method: string, { certificate, authorization }: Credentials): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = {
      method,
      agent: false,
      ca: pem('authority'),
      ...(certificate !== undefined && { cert: pem(certificate), key: pem(`${certificate}-key`) }),
      headers: { ...(authorization !== undefined && { authorization }) },
    }
    const sent = request(url, options, async (answer) => {
      let text = ''
      for await (const chunk of answer.setEncoding('utf8')) text += chunk
      const { code } = JSON.parse(text) as { readonly code?: string }
      resolve(code === undefined ? `${answer.statusCode}` : `${answer.statusCode} ${code}`)
    })
    sent.on('error', reject).end()
  })
}

test('over HTTP, certificates and tokens have the roles that they have over the wire', async () => {
  const hash = (token: string): string => createHash('sha256').update(token).digest('hex')
  const { fleet, urls } = await gatewayFleet(1, {
    tls: { key: pemFile('node-key'), cert: pemFile('node'), ca: pemFile('authority') },
    access: {
      coordinator: 'node-1',
      operator: 'anna',
      tokens: [
        { name: 'python', role: 'application', sha256: hash('for-python') },
        { name: 'grafana', role: 'viewer', sha256: hash('for-grafana') },
      ],
    },
  })
  fleet.startAll()
  const txid = '01a1ff9d-b5a2-7a6e-8dc3-a0e3d0eb4c45'
  const state = `${urls[0]}/v1/transactions/${txid}`
  const python = { authorization: 'Bearer for-python' }
  const grafana = { authorization: 'Bearer for-grafana' }
  await until('the gateway reaches the leader', async () => (await ask(state, 'GET', python).catch(() => '')) === '200')

  expect(await ask(`${state}/outcome`, 'POST', python), 'an application decides').toBe('200')
  expect(await ask(state, 'GET', grafana)).toBe('200')
  expect(await ask(`${state}/outcome`, 'POST', grafana), 'a viewer only reads').toBe('403 ACCESS_DENIED')
  const basic = `Basic ${Buffer.from('anyone:for-grafana').toString('base64')}`
  expect(await ask(state, 'GET', { authorization: basic }), 'as a browser sends it').toBe('200')

  expect(await ask(state, 'GET', {})).toBe('401 ACCESS_DENIED')
  expect(await ask(state, 'GET', { authorization: 'Bearer for-pythom' })).toBe('403 ACCESS_DENIED')
  const mistyped = { authorization: `Basic ${Buffer.from('anyone:for-grafama').toString('base64')}` }
  expect(await ask(state, 'GET', mistyped), 'the browser asks again').toBe('401 ACCESS_DENIED')
  const client = { certificate: 'client' }
  expect(await ask(`${state}/outcome`, 'POST', client), 'applications have tokens here').toBe('403 ACCESS_DENIED')
  expect(await ask(state, 'GET', { certificate: 'foreign' }), 'of another authority').toBe('401 ACCESS_DENIED')
  expect(await ask(state, 'GET', { ...client, ...python })).toBe('200')

  const link = async (url: string) => (await concordat(['console', url, '--timeout', '60000'])).stderr
  expect(await link(urls[0]!), 'without the authority').toContain('--tls-ca')
  expect(await link(urls[0]!.replace('https', 'http'))).toContain('https://')
})
