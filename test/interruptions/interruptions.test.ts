import { afterAll, describe } from 'vitest'
import { cancelContract } from './cancel.contract.ts'
import { Servers } from './drivers.support.ts'
import { ownStatementsContract } from './own-statements.contract.ts'
import { stallsContract } from './stalls.contract.ts'
import { standbyWaitContract } from './standby-wait.contract.ts'

const servers = new Servers()
afterAll(() => servers.close())

describe('abandoned statements', () => cancelContract(servers))
describe('silent connections', () => stallsContract(servers))
describe('Concordat’s own statements', () => ownStatementsContract(servers))
describe('waits for a synchronous standby', () => standbyWaitContract(servers))
