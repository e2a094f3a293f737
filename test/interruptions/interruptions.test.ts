// @module-tag search
// @module-tag slow
import { afterAll, describe } from 'vitest'
import { joinedBranchContract } from '../../lab/contracts/joined-branch.contract.ts'
import { cancelContract } from './cancel.contract.ts'
import { eachOf, joinedWorld, Servers } from './drivers.support.ts'
import { ownStatementsContract } from './own-statements.contract.ts'
import { testStalls } from './stalls.contract.ts'
import { standbyWaitContract } from './standby-wait.contract.ts'

const servers = new Servers()
afterAll(() => servers.close())

describe('abandoned statements', () => cancelContract(servers))
// test/drivers has this test for the others.
eachOf(['MariaDB'])('%s', (driver) => joinedBranchContract('MariaDB', () => joinedWorld(servers, driver)))
eachOf(['pg.native', 'MariaDB'])('silent connections of %s', (driver) => testStalls(servers, driver))
describe('Concordat’s own statements', () => ownStatementsContract(servers))
describe('waits for a synchronous standby', () => standbyWaitContract(servers))
