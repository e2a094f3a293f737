// @module-tag search
import { expect, test } from 'vitest'
import { checkHistory, verdictText } from '../../lab/history/index.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { sharedDatabases } from '../serializable/databases.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { MODES } from './plan.ts'
import { runRound } from './round.ts'

const databaseOf = sharedDatabases()

test('P12: list-append transactions have no cycle while applications and servers are killed', {
  tags: ['slow', 'mariadb'],
}, async () => {
  const databases = await Promise.all([
    databaseOf('PostgreSQL'),
    databaseOf(SEED % 2 === 0 ? 'PostgreSQL' : 'MariaDB', 1),
  ])
  const transactions = amount(1_200, 3_000)
  const { history, applicationKills } = await runRound({
    isolation: 'globally serializable',
    mode: MODES[SEED % MODES.length]!,
    databases,
    directory: testFolder(),
    seed: SEED,
    transactions,
    killEvery: 350,
  })
  const verdict = checkHistory(history)
  expect(verdict.valid, verdictText(verdict)).toBe(true)
  expect(verdict.size.ok).toBeGreaterThanOrEqual(transactions)
  expect(verdict.size.appendsUnobserved).toBe(0)
  expect(applicationKills).toBeGreaterThan(0)
})

test('at plain serializable the same transactions have cycles', { tags: ['slow'] }, async () => {
  const databases = await Promise.all([databaseOf('PostgreSQL'), databaseOf('PostgreSQL', 1)])
  const options = { isolation: 'serializable', mode: 'database', databases, transactions: 800, killEvery: 800 } as const
  // How often transactions overlap depends on the machine.
  for (let seed = SEED; ; seed++) {
    const { counts } = checkHistory((await runRound({ ...options, directory: testFolder(), seed })).history)
    if (/G-single|G2-item/.test(Object.keys(counts).join())) break
    expect(seed - SEED).toBeLessThan(20)
  }
})
