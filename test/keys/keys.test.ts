// @module-tag search
import { afterAll, describe } from 'vitest'
import { describeEach, tagsOf } from '../../lab/support/base/tags.ts'
import { testDuplicates } from './duplicates.contract.ts'
import { testHomes } from './homes.contract.ts'
import { testRepeats } from './repeats.contract.ts'
import { testRoundTrips } from './round-trips.contract.ts'
import { DRIVERS, Servers } from './shop.support.ts'
import { testTable } from './table.contract.ts'

// One file, so that all suites share the servers.
const servers = new Servers()
afterAll(() => servers.close())

describeEach(DRIVERS, (driver) => tagsOf(driver, driver === 'pg'))('%s', (driver) => {
  testRepeats(servers, driver)
  testRoundTrips(servers, driver)
  describe('with other replicas', { tags: ['slow'] }, () => {
    testDuplicates(servers, driver)
    testTable(servers, driver)
  })
})

describe('with any driver', { tags: ['slow'] }, () => testHomes(servers))
