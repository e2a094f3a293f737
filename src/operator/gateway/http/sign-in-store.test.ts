import { expect, test } from 'vitest'
import type { Clock } from '../../../base/index.ts'
import type { Caller } from '../../../coordinator/access/index.ts'
import { SignInStore } from './sign-in-store.ts'

const anna: Caller = {
  address: '10.0.0.9:1',
  name: 'anna',
  credentials: {},
  roles: new Set(['operator']),
  isCoordinator: false,
}

test('a code works once, for a minute, and its session for a working day', () => {
  let nowMs = 0
  const signIns = new SignInStore({ monotonicMs: () => nowMs } as Clock)
  const code = signIns.issue(anna)
  const cookie = signIns.redeem(code, true)!
  expect(cookie).toMatch(/^concordat=[\w-]{43}; Path=\/; Max-Age=28800; HttpOnly; SameSite=Strict; Secure$/)
  expect(signIns.redeem(code, true), 'used').toBeUndefined()

  const [session = ''] = cookie.split(';')
  expect(signIns.callerOf(`theme=dark; ${session}`)).toBe(anna)
  expect(signIns.callerOf(`x${session}`)).toBeUndefined()
  expect(signIns.callerOf(`concordat=${code}`), 'a code is no session').toBeUndefined()
  expect(signIns.callerOf(undefined)).toBeUndefined()

  const late = signIns.issue(anna)
  nowMs += 60_000
  expect(signIns.redeem(late, true), 'too old').toBeUndefined()
  nowMs += 8 * 3_600_000
  expect(signIns.callerOf(session)).toBeUndefined()
})

test('a browser stays signed in at two gateways of one host', () => {
  const gateways = ['one', 'two'].map((name) => new SignInStore({ monotonicMs: () => 0 } as Clock, name))
  const cookies = gateways.map((each) => each.redeem(each.issue(anna), true)!.split(';')[0]).join('; ')
  expect(gateways.map((each) => each.callerOf(cookies))).toEqual([anna, anna])
})
