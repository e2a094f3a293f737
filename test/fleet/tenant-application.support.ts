// Credits some tenants, and is killed at a crash point. It prints the txid first.
import { writeSync } from 'node:fs'
import { armFailpoints } from '../../src/base/index.ts'
import { tenantApplication } from './tenants.support.ts'

const { setup, names, point } = JSON.parse(process.argv[2]!)
armFailpoints(({ name, txid }) => {
  if (name !== point) return
  writeSync(1, txid ?? '')
  process.kill(process.pid, 'SIGKILL')
})
await (await tenantApplication(setup)).credit(names)
