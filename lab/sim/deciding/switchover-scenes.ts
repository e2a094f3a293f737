import { DECISION_TABLE } from '../databases/index.ts'
import type { DecidingWorld, Scene } from './world.ts'

const BOTH = ['hotels', 'cars']
/** Longer than the pause between the scans of an idle process. */
const SCAN_MS = 16_000

/** The standby takes over, and lacks nothing. */
function switchOver({ servers }: DecidingWorld): void {
  servers.replaceBy(servers.copy('promoted'))
}

/** A replica whose COMMIT has reached the server, and waits there. */
async function atCommit(w: DecidingWorld) {
  const [app, gate] = [w.replica(), w.script.hold('decide')]
  const tx = await app.begin()
  await gate.reached
  return { app, gate, tx }
}

/** D18 to D20 of docs/internals/deciding-database.md: what a process that survives a failover knows, without `synchronousFailover`. */
export const SWITCHOVER_SCENES: readonly Scene[] = [
  {
    name: 'D18: a shutdown terminates the deciding session, and its client records the abort on the new primary',
    async play(w) {
      const { gate, tx } = await atCommit(w)
      const reconnect = w.script.dropAll('state')
      gate.open('terminate')
      w.expect(await tx.result, 'unknown')
      switchOver(w)
      reconnect()
      await w.sleep(SCAN_MS)
      w.expect([w.servers.prepared, await w.replica().outcome(tx, 'ifPrepared')], [[], 'aborted'])
    },
  },
  {
    name: 'D19: a client that never sent COMMIT records the abort, so a PREPARE that outlasts a switchover is rolled back',
    async play(w) {
      const [app, gate] = [w.replica(), w.script.hold('prepare', { at: 'hotels' })]
      const tx = await app.begin()
      await gate.reached
      switchOver(w)
      w.expect(await tx.result, 'aborted')
      await w.sleep(1_000)
      app.kill()
      gate.open()
      await w.sleep(1_000)
      w.expect([(await w.replica().resolve())?.rolledBack, w.servers.prepared], [1, []])
    },
  },
  {
    name: 'D19: an abort that was presumed before a switchover holds after it',
    async play(w) {
      const tx = await w.abandon('decide')
      const [before, reconnect] = [w.replica(), w.script.dropAll('settle')]
      w.expect(await before.outcome(tx), 'aborted')
      before.kill()
      switchOver(w)
      reconnect()
      w.expect([(await w.replica().resolve())?.rolledBack, w.servers.prepared], [2, []])
    },
  },
  {
    name: 'D19: a client that got the answer to COMMIT commits its branches long after a failover has lost the row',
    async play(w) {
      const { gate, tx } = await atCommit(w)
      const [standby, reconnect] = [w.servers.copy('promoted'), w.script.dropAll('settle')]
      gate.open()
      w.expect(await tx.result, 'committed')
      w.servers.replaceBy(standby)
      await w.sleep(60_000)
      reconnect()
      await w.sleep(SCAN_MS)
      w.expect(w.servers.prepared, [])
    },
  },
  {
    name: 'D20: COMMIT gets no answer at all, so its client presumes nothing after a failover',
    async play(w) {
      const { app, gate, tx } = await atCommit(w)
      const [standby, reconnect] = [w.servers.copy('promoted'), w.script.dropAll('state')]
      gate.open('loseAnswer')
      await w.sleep(10)
      w.servers.replaceBy(standby)
      reconnect()
      w.expect([await tx.result, await app.outcome(tx), w.servers.prepared], ['unknown', 'unknown', BOTH])
    },
  },
  {
    name: 'D20: an operator’s abort row proves nothing',
    async play(w) {
      const { app, gate, tx } = await atCommit(w)
      const standby = w.servers.copy('promoted')
      w.script.dropAll('settle')
      gate.open()
      await tx.result
      app.kill()
      standby.replace({ [DECISION_TABLE]: [{ key: tx.txid, committed: 0, others: '' }] })
      w.servers.replaceBy(standby)
      w.expect(await w.replica().outcome(tx), 'unknown')
    },
  },
]
