// @module-tag search
import { expect, test } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { needsOf } from '../../lab/support/base/tags.ts'
import { Concordat } from '../../src/client/index.ts'
import type { Database } from '../isolation/database.support.ts'
import { SCENARIOS } from '../isolation/scenarios.support.ts'
import { Schedule } from '../isolation/schedule.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { closedWithTest, isolation, PATIENT, reset, sharedDatabases, valueIn } from './databases.support.ts'

// test/isolation/anomalies.test.ts shows that these scenarios find each anomaly at the other levels.

const databaseOf = sharedDatabases()

type Open = (databases: readonly Database[], options: typeof PATIENT) => Promise<Concordat> | Concordat

const resourcesOf = (databases: readonly Database[]) => databases.map(({ resource }) => resource)

const MODES: Readonly<Record<string, Open>> = {
  'a deciding database': (databases, options) => {
    const resources = resourcesOf(databases)
    return new Concordat({ decideIn: resources[0]!, resources, create: true, ...options })
  },
  'a list of deciding databases': (databases, options) =>
    new Concordat({ decideIn: resourcesOf(databases).toReversed(), create: true, ...options }),
  'an embedded coordinator': (databases, options) =>
    Concordat.embedded({ data: testFolder(), resources: resourcesOf(databases), ...options }),
  'a fleet': async (databases, options) => {
    const resources = databases.map(({ resource: { name, kind }, url }) => ({ name, kind, url }))
    const { addresses } = await Fleet.start({ size: 1, config: { resources } })
    return new Concordat({ coordinators: addresses, ...options })
  },
}

for (const second of ['PostgreSQL', 'MariaDB', 'MySQL'] as const) {
  for (const [index, [mode, open]] of Object.entries(MODES).entries()) {
    test(`P12: no anomaly of Hermitage occurs in PostgreSQL and ${second}, with ${mode}`, {
      tags: ['slow', ...needsOf(second)],
    }, async () => {
      const both = await Promise.all([databaseOf('PostgreSQL'), databaseOf(second, 1)])
      const concordat = closedWithTest(await open(both, PATIENT))
      const variants = (['prompt', 'late', 'cut'] as const).flatMap((phaseTwo) =>
        [both, [both[1], both[0]] as const].map((databases) => ({ phaseTwo, databases })),
      )
      for (const [number, scenario] of SCENARIOS.entries()) {
        const chosen = variants.filter((_, at) => (SEED + index + number + at) % amount(6, 1) === 0)
        for (const variant of chosen) {
          await Promise.all(both.map(reset))
          const schedule = new Schedule({ concordat, isolation, begin: async () => {}, ...variant })
          const [a, b] = variant.databases
          const cast = { t1: schedule.actor(), t2: schedule.actor(), a, b }
          await scenario.steps(cast)
          await schedule.finish()
          const victims = [cast.t1, cast.t2].filter(({ isVictim }) => isVictim).length
          const final = [await valueIn(a.direct), await valueIn(b.direct)]
          const context = `${scenario.anomaly} (${number}), ${a.product} first, phase two ${variant.phaseTwo}`
          expect(victims, context).toBeLessThanOrEqual(1)
          expect(victims === 0 && scenario.hasOccurred(cast, final), context).toBe(false)
        }
      }
    })
  }
}
