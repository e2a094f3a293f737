import { expect, test } from 'vitest'
import { answerOf, silent } from '../../../lab/support/doctor/statuses.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { checkNoResources } from './resource-checks.ts'

function configOf(resources: readonly string[], participants: readonly string[]): ServerConfig {
  const named = (names: readonly string[]) => names.map((name) => ({ name }))
  return { resources: named(resources), participants: named(participants) } as unknown as ServerConfig
}

const checkLatency = (...given: Parameters<typeof checkNoResources>) =>
  checkNoResources(...given).map(({ level, what }) => `${level} ${what}`)

test('no databases are an error only where no other participant is known', () => {
  const connected = (name: string) => [answerOf(1, { participants: [{ name, instances: 1 }] })]
  expect(checkLatency(configOf(['flights'], []), [])).toEqual([])
  expect(checkLatency(configOf([], []), [answerOf(1), silent(2)])).toEqual(['error noResources'])
  expect(checkLatency(configOf([], ['stock']), [])).toEqual(['ok onlyParticipants'])
  expect(checkLatency(configOf([], []), connected('stock'))).toEqual(['ok onlyParticipants'])
  expect(checkLatency(configOf([], []), connected('joined.0123456789ab.flights')), 'it works in a database').toEqual([
    'error noResources',
  ])
})
