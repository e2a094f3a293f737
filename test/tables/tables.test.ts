import { afterAll, beforeAll, describe } from 'vitest'
import { describeEach, perDialect } from '../../lab/support/base/tags.ts'
import { testAbandonedWork } from './abandoned-work.contract.ts'
import { testFirstUse } from './first-use.contract.ts'
import { testHostileSessions } from './hostile-sessions.contract.ts'
import { testInbox } from './inbox.contract.ts'
import { testNested } from './nested.contract.ts'
import { testRefusals } from './refusals.contract.ts'
import { DRIVERS, TableServers } from './servers.support.ts'

// One file, so that all suites share the servers.
const servers = new TableServers()
beforeAll(() => servers.start())
afterAll(() => servers.close())

describeEach(DRIVERS, (driver) => perDialect(driver))('%s', (driver) => {
  describe('with the usual settings', () => {
    testFirstUse(servers, driver)
    testInbox(servers, driver)
    testAbandonedWork(servers, driver)
  })
  describe('in nested transactions', () => testNested(servers, driver))
  testHostileSessions(servers, driver)
})

testRefusals(servers)
