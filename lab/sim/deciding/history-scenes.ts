import { CLAIM_LEAD_MS } from '../../../src/client/deciding-database/decision-client.ts'
import { KEEP_MS, type Replica, type Transaction } from './replica.ts'
import type { CopyKind } from './servers.ts'
import type { DecidingWorld, Scene } from './world.ts'

const BOTH = ['hotels', 'cars']
const OTHERS = ['hotels', 'cars'] as const
const PAST_LEAD_MS = CLAIM_LEAD_MS + 500

/** The branches stay prepared for this reason, nothing is presumed, and new transactions commit. */
async function expectStranded(w: DecidingWorld, replica: Replica, tx: Transaction, reason: string): Promise<void> {
  const reasons = (await replica.resolve())?.inDoubt.map((branch) => branch.reason)
  w.expect([reasons, w.servers.prepared], [[reason, reason], BOTH])
  w.expect([await replica.outcome(tx), await replica.run()], ['unknown', 'committed'])
}

/** The new server has the claim of a committed transaction, and lacks its commit row. */
async function loseCommit(w: DecidingWorld, kind: CopyKind): Promise<void> {
  const gate = w.script.hold('decide')
  const abandoning = w.abandon('settle')
  await gate.reached
  const copy = w.servers.copy(kind)
  gate.open()
  const tx = await abandoning
  w.servers.replaceBy(copy)
  await w.sleep(10)
  const other = w.replica()
  await expectStranded(w, other, tx, 'otherHistory')
  w.expect(other.warnings.filter((warning) => warning.includes(tx.txid)).length, 1)
}

/** A replica with a claim in the original, and a raw copy that lacks it. */
async function besideCopy(w: DecidingWorld) {
  const [original, copy, app] = [w.servers.flights, w.servers.copy('raw'), w.replica()]
  w.expect(await app.run(), 'committed')
  return { original, copy, app }
}

/** D14 to D17 of docs/internals/deciding-database.md, and the other ways to meet tables with another history. */
export const HISTORY_SCENES: readonly Scene[] = [
  {
    name: 'D14: after a synchronous failover recovery continues, and a commit that was only visible has aborted',
    synchronousFailover: true,
    async play(w) {
      const [committed, undecided] = [await w.abandon('settle'), await w.abandon('decide')]
      const [app, gate] = [w.replica(), w.script.hold('decide')]
      const visible = await app.begin()
      await gate.reached
      const promote = w.servers.stallStandby()
      gate.open()
      const other = w.replica()
      await w.sleep(10)
      w.expect(await other.outcome(visible), 'COORDINATOR_UNAVAILABLE')
      promote()
      w.expect(await visible.result, 'aborted')
      w.expect([await other.outcome(committed), await other.outcome(undecided)], ['committed', 'aborted'])
      await other.resolve()
      w.expect(w.servers.prepared, [])
    },
  },
  {
    name: 'D15: an asynchronous failover loses a commit, and nothing is presumed',
    play: (w) => loseCommit(w, 'promoted'),
  },
  {
    name: 'D15: a restored backup lacks a commit, and nothing is presumed, even with synchronousFailover',
    synchronousFailover: true,
    play: (w) => loseCommit(w, 'restored'),
  },
  {
    name: 'D16: the tables are dropped and created again, and older branches wait for an operator',
    async play(w) {
      const tx = await w.abandon('settle')
      w.servers.recreateTables()
      await expectStranded(w, w.replica(), tx, 'foreign')
    },
  },
  {
    name: 'D17: a copy is used with the original’s other databases, and leaves their branches alone',
    async play(w) {
      const server = w.servers.copy('raw')
      const tx = await w.abandon('settle')
      await expectStranded(w, w.replica({ server }), tx, 'foreign')
      w.expect([(await w.replica().resolve())?.committed, w.servers.prepared], [2, []])
    },
  },
  {
    name: 'a transaction that was claimed in the original does not commit in a copy',
    async play(w) {
      const { copy, app } = await besideCopy(w)
      app.moveTo(copy)
      await w.sleep(10)
      const tx = await app.begin()
      w.expect([await tx.result, await w.replica().outcome(tx), await app.run()], ['aborted', 'aborted', 'committed'])
    },
  },
  {
    name: 'a copy does not record a claim that was meant for the original',
    async play(w) {
      const { copy, app } = await besideCopy(w)
      await w.sleep(PAST_LEAD_MS)
      app.moveTo(copy)
      await w.sleep(10)
      const gate = w.script.hold('commit', { at: copy.name })
      const tx = await app.begin(OTHERS)
      await gate.reached
      app.leadTo(undefined)
      gate.open('loseAnswer')
      w.expect([await tx.result, await w.replica({ server: copy }).outcome(tx)], ['committed', 'unknown'])
    },
  },
  {
    name: 'a claim without an answer is not repeated in a copy',
    async play(w) {
      const { original, copy, app } = await besideCopy(w)
      await w.sleep(PAST_LEAD_MS)
      app.moveTo(original)
      await w.sleep(10)
      const gate = w.script.hold('commit', { at: original.name })
      const tx = await app.begin(OTHERS)
      await gate.reached
      app.leadTo(copy)
      gate.open('loseAnswer')
      w.expect([await tx.result, await w.replica().outcome(tx)], ['aborted', 'aborted'])
    },
  },
  {
    name: 'a later claim in a copy does not cover the txids that the original owns',
    async play(w) {
      const app = w.replica()
      await app.run()
      const copy = w.servers.copy('raw')
      await w.sleep(PAST_LEAD_MS)
      const tx = await app.begin()
      await tx.result
      await w.sleep(PAST_LEAD_MS)
      app.moveTo(copy)
      await w.sleep(10)
      w.expect([await app.run(OTHERS), await w.replica({ server: copy }).outcome(tx)], ['committed', 'unknown'])
    },
  },
  {
    name: 'an inquiry does not trust the watermark of tables that were recreated since it found the row',
    async play(w) {
      const tx = await w.abandon('settle')
      const other = w.replica()
      await w.sleep(2 * KEEP_MS)
      w.expect((await other.resolve())?.deleted, 1)
      const gate = w.script.hold('commit')
      const asking = other.outcome(tx)
      await gate.reached
      const watermark = w.script.hold('state')
      gate.open()
      await watermark.reached
      w.servers.recreateTables()
      watermark.open()
      w.expect(await asking, 'unknown')
    },
  },
  {
    name: 'limit: a raw copy aborts a transaction that began within the lead of a claim',
    async play(w) {
      const app = w.replica()
      await app.run()
      const server = w.servers.copy('raw')
      const tx = await app.begin()
      w.expect([await tx.result, await w.replica({ server }).outcome(tx)], ['committed', 'aborted'])
      w.expect([...w.oracle.excused], [tx.txid])
    },
  },
  {
    name: 'limit: recreated tables lack the abort row that fences a stalled process',
    async play(w) {
      const gate = w.script.hold('insert')
      const tx = await w.replica().begin()
      await gate.reached
      await w.sleep(2 * KEEP_MS)
      w.expect(await w.replica().outcome(tx), 'aborted')
      w.servers.recreateTables()
      gate.open()
      w.expect([await tx.result, [...w.oracle.excused]], ['committed', [tx.txid]])
    },
  },
]
