import { KEEP_MS, TIMEOUT_MS } from './replica.ts'
import type { Scene } from './world.ts'

/** Longer than the pause between two scans of an idle replica. */
const SCAN_MS = 16_000
const BOTH = ['hotels', 'cars']

/** D1 to D13 of docs/internals/deciding-database.md: the deciding database keeps its history. */
export const FAILURE_SCENES: readonly Scene[] = [
  {
    name: 'D1: the application dies before PREPARE, and the databases roll back',
    async play(w) {
      const [app, gate] = [w.replica(), w.script.hold('work', { at: 'cars' })]
      await app.begin()
      await gate.reached
      app.kill()
      gate.open()
      await w.sleep(100)
      w.expect(
        w.servers.all.flatMap(({ database }) => database.store.lockedRows()),
        [],
      )
      w.expect([w.servers.prepared, w.servers.decisions], [[], []])
    },
  },
  {
    name: 'D2: it dies between PREPARE and COMMIT, and recovery writes an abort row',
    async play(w) {
      const tx = await w.abandon('decide')
      const other = w.replica()
      await w.sleep(1_000)
      w.expect([w.servers.prepared, w.servers.decisions, await other.outcome(tx)], [[], ['abort'], 'aborted'])
    },
  },
  {
    name: 'D3: it dies after COMMIT, and recovery commits the branches',
    async play(w) {
      const tx = await w.abandon('settle')
      const other = w.replica()
      await w.sleep(1_000)
      w.expect([w.servers.prepared, await other.outcome(tx)], [[], 'committed'])
    },
  },
  {
    name: 'D4: it stalls before its insert, which is refused even after a clean-up',
    async play(w) {
      const [app, other, gate] = [w.replica(), w.replica(), w.script.hold('insert')]
      const tx = await app.begin()
      await gate.reached
      w.expect(await other.run(), 'committed')
      await w.sleep(2 * KEEP_MS)
      await other.resolve()
      // MariaDB keeps the branch of a stalled session, and the cleanup does not pass that.
      const rows = w.servers.prepared.length === 0 ? ['abort'] : ['commit', 'abort']
      w.expect([w.servers.prepared.includes('hotels'), w.servers.decisions], [false, rows])
      gate.open()
      w.expect(await tx.result, 'aborted')
    },
  },
  {
    name: 'D5: it stalls after its insert, and the branches wait until the database ends the idle session',
    async play(w) {
      const [app, other, gate] = [w.replica(), w.replica(), w.script.hold('insert')]
      const tx = await app.begin()
      await gate.reached
      app.process.pause()
      gate.open()
      await w.sleep(TIMEOUT_MS / 2)
      await other.resolve()
      w.expect([w.servers.prepared, await other.outcome(tx)], [BOTH, 'unknown'])
      await w.sleep(TIMEOUT_MS / 2)
      await other.resolve()
      w.expect([w.servers.prepared.includes('hotels'), await other.outcome(tx)], [false, 'aborted'])
      app.process.resume()
      w.expect(await tx.result, 'aborted')
    },
  },
  {
    name: 'D6: the answer to COMMIT is lost, and the outcome is unknown only if the inquiry fails too',
    async play(w) {
      const app = w.replica()
      for (const [fate, isInquiryLost, expected] of [
        ['loseAnswer', false, 'committed'],
        ['drop', false, 'aborted'],
        ['loseAnswer', true, 'unknown'],
      ] as const) {
        const gate = w.script.hold('decide')
        const tx = await app.begin()
        await gate.reached
        if (isInquiryLost) w.script.dropAll('lock')
        gate.open(fate)
        w.expect([await tx.result, w.servers.prepared], [expected, isInquiryLost ? BOTH : []])
      }
    },
  },
  {
    name: 'D7: a vote, the insert or COMMIT is refused, and everything is rolled back',
    async play(w) {
      const app = w.replica()
      for (const step of ['prepare', 'insert', 'decide'] as const) {
        const gate = w.script.hold(step)
        const tx = await app.begin()
        await gate.reached
        await w.sleep(50)
        gate.open('refuse')
        w.expect([await tx.result, w.servers.prepared, w.servers.decisions], ['aborted', [], []])
      }
    },
  },
  {
    name: 'D8: a PREPARE arrives after the abort, and a later scan rolls its branch back',
    async play(w) {
      const [app, other, gate] = [w.replica(), w.replica(), w.script.hold('prepare', { at: 'hotels' })]
      const tx = await app.begin()
      w.expect([await tx.result, await other.outcome(tx)], ['aborted', 'aborted'])
      app.kill()
      gate.open()
      await w.sleep(10)
      w.expect(w.servers.prepared, ['hotels'])
      await w.sleep(SCAN_MS)
      w.expect(w.servers.prepared, [])
    },
  },
  {
    name: 'D9: the deciding database is down, so transactions abort and branches in doubt wait',
    async play(w) {
      await w.abandon('settle')
      w.servers.flights.kill()
      w.expect(await w.replica().run(['hotels', 'cars']), 'aborted')
      await w.sleep(SCAN_MS)
      w.expect(w.servers.prepared, BOTH)
      w.servers.flights.start()
      await w.sleep(SCAN_MS)
      w.expect(w.servers.prepared, [])
    },
  },
  {
    name: 'D10: another database is down after the decision, and the row is kept until its branch has committed',
    async play(w) {
      await w.abandon('settle')
      w.servers.cars.kill()
      const other = w.replica()
      await w.sleep(2 * KEEP_MS)
      w.expect([(await other.resolve())?.unavailable, w.servers.decisions], [['cars'], ['commit']])
      w.servers.cars.start()
      await w.sleep(10)
      await other.resolve()
      w.expect([w.servers.prepared, w.servers.decisions], [[], []])
    },
  },
  {
    name: 'D11: a recovering and a cleaning process die, and others repeat their work',
    async play(w) {
      const tx = await w.abandon('settle')
      await w.sleep(2 * KEEP_MS)
      for (const step of ['lock', 'settle', 'watermark'] as const) {
        const [doomed, gate] = [w.replica(), w.script.hold(step)]
        void doomed.resolve()
        await gate.reached
        doomed.kill()
        gate.open('drop')
        await w.sleep(10)
      }
      const other = w.replica()
      w.expect([w.servers.prepared, await other.outcome(tx)], [[], 'committed'])
      w.expect([(await other.resolve())?.deleted, await other.outcome(tx)], [1, 'forgotten'])
    },
  },
  {
    name: 'D12: a replica recovers the databases that it knows, and keeps the row for the others',
    async play(w) {
      await w.abandon('settle')
      await w.sleep(2 * KEEP_MS)
      await w.replica({ databases: ['flights', 'hotels'] }).resolve()
      w.expect([w.servers.prepared, w.servers.decisions], [['cars'], ['commit']])
      await w.replica().resolve()
      w.expect([w.servers.prepared, w.servers.decisions], [[], []])
    },
  },
  {
    name: 'D13: no process runs, and the branches keep their locks until resolve()',
    async play(w) {
      await w.abandon('decide')
      await w.abandon('settle')
      await w.sleep(60_000)
      w.expect(w.servers.prepared, BOTH)
      const report = await w.replica().resolve()
      w.expect([report?.committed, report?.rolledBack, w.servers.prepared], [2, 2, []])
    },
  },
]
