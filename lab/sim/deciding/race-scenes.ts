import { CLAIM_LEAD_MS } from '../../../src/client/deciding-database/decision-client.ts'
import { CLAIM_TABLE } from '../databases/index.ts'
import { KEEP_MS } from './replica.ts'
import type { Scene } from './world.ts'

/** Orders of statements that random faults rarely produce, and for which a rule exists. */
export const RACE_SCENES: readonly Scene[] = [
  {
    name: 'the uncommitted row protects a transaction whose COMMIT is slow',
    async play(w) {
      const [other, gate] = [w.replica(), w.script.hold('decide')]
      const tx = await w.replica().begin()
      await gate.reached
      await w.sleep(1_000)
      await other.resolve()
      w.expect(await other.outcome(tx), 'unknown')
      gate.open()
      w.expect(await tx.result, 'committed')
    },
  },
  {
    name: 'an inquiry that stalls until the commit row is deleted answers forgotten',
    async play(w) {
      const tx = await w.abandon('settle')
      const other = w.replica()
      await w.sleep(2 * KEEP_MS)
      const gate = w.script.hold('lock')
      const asking = w.replica().outcome(tx)
      await gate.reached
      w.expect((await other.resolve())?.deleted, 1)
      gate.open()
      w.expect(await asking, 'forgotten')
    },
  },
  {
    name: 'a cleaner keeps the row of a transaction that prepares and commits while the clean-up begins',
    async play(w) {
      const votes = ['hotels', 'cars'].map((at) => w.script.hold('prepare', { at }))
      const abandoning = w.abandon('settle')
      await w.sleep(2 * KEEP_MS)
      const batch = w.script.hold('batch')
      const cleaning = w.replica().resolve()
      await batch.reached
      for (const vote of votes) vote.open()
      await abandoning
      batch.open()
      w.expect((await cleaning)?.deleted, 0)
    },
  },
  {
    name: 'a cleaner does not believe the empty list of a standby',
    async play(w) {
      await w.abandon('settle')
      w.servers.hotels.isStandby = true
      await w.sleep(2 * KEEP_MS)
      w.expect([(await w.replica().resolve())?.deleted, w.servers.prepared], [0, ['hotels']])
    },
  },
  {
    name: 'a claim is kept while a branch of its issuer is prepared, and is deleted afterwards',
    async play(w) {
      const tx = await w.abandon('decide')
      await w.sleep(30 * KEEP_MS)
      const [other, restore] = [w.replica(), w.script.dropAll('lock')]
      await other.resolve()
      restore()
      w.expect(await other.outcome(tx), 'aborted')
      w.expect([(await other.resolve())?.rolledBack, w.servers.flights.rows(CLAIM_TABLE)], [2, []])
    },
  },
  {
    name: 'nothing is prepared before the claim is recorded',
    async play(w) {
      const app = w.replica()
      await app.run()
      await w.sleep(CLAIM_LEAD_MS)
      const gate = w.script.hold('claim')
      w.script.dropAll('settle')
      await app.begin()
      await w.sleep(500)
      app.kill()
      gate.open('drop')
      w.expect(w.servers.prepared, [])
    },
  },
]
