import { expect, test } from 'vitest'
import { silentLogger, systemClock } from '../../base/index.ts'
import { Authorizer, type Caller } from '../access/authorization.ts'
import { AdminHandler } from './admin-handler.ts'
import { CallerLog } from './caller-log.ts'
import { authorizeRequest } from './request-author.ts'

function ask(method: string, json: string) {
  const access = new Authorizer({})
  const handler = new AdminHandler({ access, callerLog: new CallerLog(silentLogger, systemClock) } as never)
  return handler.ask(method, json, access.callerOf({ address: 'here:1' }, undefined))
}

test.each(['members.rename', 'toString', '__proto__'])('%s is no request of a coordinator', async (method) => {
  expect(await ask(method, '{}')).toMatchObject({ kind: 'refused', code: 'ADMIN_UNKNOWN_METHOD', retryable: false })
})

test.each([
  ['backup.next', '{"id":1}'],
  ['members.remove', '{"node":2,"forse":{}}'],
  ['settle.force', '{}'],
  ['status', 'no JSON'],
])('%s with %s is refused before anything is done', async (method, json) => {
  expect(await ask(method, json)).toMatchObject({ kind: 'refused', code: 'ADMIN_BAD_QUESTION' })
})

test('a command that a gateway passes on is checked by the rules of the node that executes it', () => {
  const sha256 = 'a'.repeat(64)
  const tokens = [{ name: 'dora', role: 'operator' as const, sha256 }]
  const access = new Authorizer({ access: { operator: ['anna'], revoked: ['1F'], tokens }, tls: { ca: 'ca.crt' } })
  const gateway: Caller = { address: 'a:1', name: 'node-1', credentials: {}, roles: new Set(), isCoordinator: true }
  const isAdmitted = (name: string, credentials: object): boolean => {
    const onBehalfOf = { name, address: 'b:1', credentials }
    return !('code' in authorizeRequest(access, { isNeeded: false }, gateway, 'transfer', { onBehalfOf }))
  }
  expect(isAdmitted('anna', { certificate: { names: ['anna'], serial: '20' } })).toBe(true)
  expect(isAdmitted('anna', { certificate: { names: ['anna'], serial: '1F' } })).toBe(false)
  expect(isAdmitted('ben', { certificate: { names: ['ben'], serial: '21' } })).toBe(false)
  expect(isAdmitted('dora', { tokenSha256: sha256 })).toBe(true)
  expect(isAdmitted('dora', { tokenSha256: 'b'.repeat(64) })).toBe(false)
})

test('the key of a coordinator replaces the second person, and gives no other right of operators', () => {
  const roles = new Set(['coordinator'] as const)
  const sender: Caller = { address: 'here:1', name: 'node-1', credentials: {}, roles, isCoordinator: true }
  const receive = (method: string, question: object) =>
    authorizeRequest(new Authorizer({}), { isNeeded: true }, sender, method, { ...question, alone: true })
  const force = { reason: 'its machine is gone' }
  expect(receive('members.remove', { node: 2, force })).toMatchObject({ isAlone: true })
  expect(receive('settle.force', { mean: 'againstDecision' })).toMatchObject({ isAlone: true })
  expect(receive('members.remove', { node: 2 })).toMatchObject({ code: 'ACCESS_DENIED' })
  expect(receive('backup.begin', { force })).toMatchObject({ code: 'ACCESS_DENIED' })
})
