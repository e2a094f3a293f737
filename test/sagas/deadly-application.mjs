// A saga whose step kills the process, as a picture does that is too large for the memory.
import { sagas } from 'concordat/saga'
import { concordat, flights } from './mortal-process.mjs'

const all = sagas(concordat, { name: 'test', database: flights, create: true })
const upload = all.define('upload', (saga) =>
  saga.step('resize', () => process.kill(process.pid, 'SIGKILL'), { attempts: 2 }),
)
await all.start()
console.log(await upload.run('1', {}, { waitMs: 600_000 }).catch(({ code }) => code))
process.exit()
