// Uses the built package's access to the disk. The first argument names the action, and the second the directory.
import { readFileSync, writeFileSync } from 'node:fs'
import { timeDurableWrites } from './node_modules/concordat/dist/operator/doctor/disk-probe.js'
import { nodeDisk } from './node_modules/concordat/dist/wal/index.js'

const [action, directory] = process.argv.slice(2)
const tryLock = () => nodeDisk.lock(directory).catch((error) => error.code ?? error)
const describe = (result) => (typeof result === 'function' ? 'locked' : result)

const ACTIONS = {
  /** Holds the lock until it is killed. */
  async hold() {
    console.log(describe(await tryLock()))
    setInterval(() => {}, 60_000)
  },

  /** Tries to take the lock several times at once, and releases it. */
  async contend() {
    const results = await Promise.all(Array.from({ length: 4 }, tryLock))
    for (const result of results) if (typeof result === 'function') await result()
    console.log(results.map(describe).sort().join(' '))
  },

  /** Takes over a lock whose holder had this process's pid, and locks again after a release. For Windows only. */
  async inheritPid() {
    const path = `${directory}/lock.1`
    writeFileSync(path, readFileSync(path, 'utf8').replace(/^\d+/, process.pid))
    await (await nodeDisk.lock(directory))()
    await (await nodeDisk.lock(directory))()
  },

  /** Writes once to a durable file, and exits as soon as the write is acknowledged. */
  async write() {
    const file = await nodeDisk.openFile(`${directory}/durable`, { create: true, durable: true })
    file.write(Buffer.from('decision'), 0, (error) => process.exit(error === null ? 0 : 1))
  },

  probe: () => timeDurableWrites(directory),
  create: () => nodeDisk.makeDirectory(directory),
}

await ACTIONS[action]()
