// @module-tag search
// @module-tag slow
import { afterAll, describe } from 'vitest'
import { cancelContract } from './cancel.contract.ts'
import { eachOf, Servers } from './drivers.support.ts'
import { ownStatementsContract } from './own-statements.contract.ts'
import { testStalls } from './stalls.contract.ts'
import { standbyWaitContract } from './standby-wait.contract.ts'

const servers = new Servers()
afterAll(() => servers.close())

describe('abandoned statements', () => cancelContract(servers))
// test/drivers has this test for the others.
eachOf(['pg.native', 'MariaDB'])('silent connections of %s', (driver) => testStalls(servers, driver))
describe('Concordat’s own statements', () => ownStatementsContract(servers))
describe('waits for a synchronous standby', () => standbyWaitContract(servers))
