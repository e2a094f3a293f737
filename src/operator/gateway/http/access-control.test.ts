import { expect, test } from 'vitest'
import { systemClock } from '../../../base/index.ts'
import { Authorizer } from '../../../coordinator/access/index.ts'
import { HttpAccessControl } from './access-control.ts'
import { SignInStore } from './sign-in-store.ts'

const accessControl = new HttpAccessControl(new Authorizer({}), new SignInStore(systemClock), ['Concordat.internal'])
const codeOf = (headers: Parameters<HttpAccessControl['refuseCrossSite']>[1], method = 'POST'): string | undefined => {
  const answer = accessControl.refuseCrossSite(method, headers)
  return answer === undefined ? undefined : JSON.parse(String(answer.body)).code
}

test('a host name that only leads here (DNS rebinding) is refused, and addresses and configured names are not', () => {
  for (const host of [
    '127.0.0.1:7480',
    '[::1]:7480',
    '10.0.0.1',
    'localhost:7480',
    'concordat.internal.',
    'CONCORDAT.internal:1',
  ])
    expect(codeOf({ host }), host).toBeUndefined()
  for (const host of ['evil.example', 'localhost.evil.example:7480', '127.0.0.1.evil.example', '', 'x:y:z'])
    expect(codeOf({ host }), host).toBe('HTTP_HOST_UNKNOWN')
})

test('a signed-in browser changes something only through the script of the console’s own pages', () => {
  const signIns = new SignInStore(systemClock)
  const anna = new Authorizer({}).callerWith('10.0.0.9:1', { certificate: { names: ['anna'], serial: '1' } })
  const [cookie] = signIns.redeem(signIns.issue(anna), true)!.split(';')
  const signedIn = new HttpAccessControl(new Authorizer({}), signIns, [])
  const nameOf = (method: string, headers: object): string | undefined =>
    signedIn.callerOf({ address: '10.0.0.9:2' }, method, { host: 'localhost', cookie, ...headers }).name
  const own = { 'x-concordat': 'console' }
  expect(nameOf('GET', {})).toBe('anna')
  expect(nameOf('POST', { ...own, 'sec-fetch-site': 'same-origin' })).toBe('anna')
  expect(nameOf('POST', { ...own, origin: 'https://localhost' }), 'an older browser').toBe('anna')
  expect(nameOf('POST', { 'sec-fetch-site': 'same-origin' }), 'a form').toBeUndefined()
  expect(nameOf('POST', { ...own, 'sec-fetch-site': 'cross-site' })).toBeUndefined()
  expect(nameOf('POST', own), 'no browser').toBeUndefined()
})

test('a page of another site sends nothing, because browsers add certificates and passwords to its requests', () => {
  const host = 'localhost:7480'
  expect(codeOf({ host, 'sec-fetch-site': 'same-origin', origin: 'http://localhost:7480' })).toBeUndefined()
  expect(codeOf({ host, 'sec-fetch-site': 'cross-site' })).toBe('HTTP_CROSS_SITE')
  expect(codeOf({ host, 'sec-fetch-site': 'same-site' }), 'another port of the same machine').toBe('HTTP_CROSS_SITE')
  expect(codeOf({ host, origin: 'http://localhost:7480' }), 'an older browser').toBeUndefined()
  expect(codeOf({ host, origin: 'http://localhost:3000' })).toBe('HTTP_CROSS_SITE')
  expect(codeOf({ host, origin: 'null' })).toBe('HTTP_CROSS_SITE')
  const navigation = { host, 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate' }
  expect(codeOf(navigation, 'GET'), 'a link to a page').toBeUndefined()
  expect(codeOf(navigation, 'POST'), 'a form').toBe('HTTP_CROSS_SITE')
})
