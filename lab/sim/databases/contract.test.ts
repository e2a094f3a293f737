import { type ContractWorld, resourceContract } from '../../contracts/resource.contract.ts'
import { type Engine, SimDatabase, type SimSession, simResource } from './index.ts'
import { Loopback } from './loopback.ts'

async function makeWorld(engine: Engine, witness: boolean): Promise<ContractWorld<SimSession>> {
  const net = new Loopback()
  const database = new SimDatabase({ name: 'flights', engine, lockTimeoutMs: 1_000 })
  database.store.createTable('t', 'k')
  let process = net.host()
  database.serve(process)
  const options = { name: 'flights', engine, witness }
  return {
    resource: simResource(net.host(), { ...options, sessions: 5 }),
    resolver: simResource(net.host(), { ...options, sessions: 2 }).inDoubt,
    write: (session, k) => session.insert('t', { k }),
    fail: (session) => session.fail(),
    count: async (key) => database.store.committedRows('t').filter(({ k }) => k === key).length,
    crash: async () => {
      process.kill()
      database.crash()
      process = net.host()
      database.serve(process)
    },
    hasEvidence: engine === 'postgres' || witness,
    detaches: engine === 'postgres',
    close: async () => net.end(),
  }
}

resourceContract('a simulated PostgreSQL', () => makeWorld('postgres', false), false)
resourceContract('a simulated MariaDB, with a witness', () => makeWorld('mariadb', true), false)
resourceContract('a simulated MariaDB without one', () => makeWorld('mariadb', false), false)
