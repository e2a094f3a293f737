import { expect, test } from 'vitest'
import { type Blocker, describeBlockers } from './blockers.ts'

const blocker = (gid: string, ageMs: number, sessions?: string[]): Blocker => ({ gid, ageMs, sessions })

test('a wait that the server shows is blamed only on the branches that block it', () => {
  const blockers = [blocker('a', 9_000, ['1']), blocker('b', 5, ['2'])]
  expect(describeBlockers('shop', blockers, '2')).toContain('it waited in "shop" for the prepared branch b (')
  expect(describeBlockers('shop', blockers, '3')).toBeUndefined()
})

test('a wait that it does not show may be for branches that block others, or else for old ones', () => {
  const named = (blockers: Blocker[], session?: string) => describeBlockers('shop', blockers, session)
  expect(named([blocker('a', 9_000, []), blocker('b', 5, ['2'])])).toContain(
    'may have waited in "shop" for the prepared branch b (',
  )
  expect(named([blocker('a', 9_000), blocker('b', 5)], '2')).toContain(
    'may have waited in "shop" for the prepared branch a (',
  )
  expect(named([blocker('b', 5)])).toBeUndefined()
})

test('of many branches, the three oldest are named', () => {
  const blockers = [1, 2, 3, 4, 5].map((age) => blocker(`g${age}`, age, ['1']))
  expect(describeBlockers('shop', blockers, '1')).toContain('one of the prepared branches g5, g4, g3 and 2 more')
})
