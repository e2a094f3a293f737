import { expect, test } from 'vitest'
import { silentLogger } from '../base/index.ts'
import { AdminHandler } from './admin-handler.ts'
import { InboundAccess } from './inbound-access.ts'

function ask(method: string, json: string) {
  const access = new InboundAccess({})
  const handler = new AdminHandler({ access, logger: silentLogger } as never)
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
