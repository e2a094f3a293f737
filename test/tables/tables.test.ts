import { afterAll, beforeAll, describe } from 'vitest'
import { isLongRun } from '../../lab/support/base/extent.ts'
import { testFirstUse } from './first-use.contract.ts'
import { testHostileSessions } from './hostile-sessions.contract.ts'
import { testInbox } from './inbox.contract.ts'
import { DRIVERS, TableServers } from './servers.support.ts'

// One file, so that all suites share the servers.
const servers = new TableServers()
beforeAll(() => servers.start())
afterAll(() => servers.close())

describe.each(DRIVERS)('%s', (driver) => {
  if (driver !== 'postgres.js' || isLongRun) {
    testFirstUse(servers, driver)
    testInbox(servers, driver)
  }
  testHostileSessions(servers, driver)
})
