import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Row } from '../shapes.ts'
import { mariadbWaitsIn } from './mariadb-lock-waits.ts'

// Real servers are in ../../sql/lock-waits.test.ts. Whether a reader has one lock on a row or several differs between versions.

const WRITER = { kind: 'transaction', id: 7, requested: '7:5:3:2', session: 99, wait: 'w', locks: 2, table_locks: 1 }

/** A reader's lock structures on the writer's row, and on other rows. */
const reader = fc.record({ here: fc.nat(2), elsewhere: fc.nat(2), waitsElsewhere: fc.boolean() })

test('a reader is named only if it has a lock on the row, and always if no other reader has a granted lock', async () => {
  await fc.assert(
    fc.property(fc.array(reader, { maxLength: 4 }), (readers) => {
      const rows: Row[] = readers.map(({ here, elsewhere, waitsElsewhere }, index) => ({
        ...WRITER,
        id: 0,
        session: index + 1,
        requested: waitsElsewhere ? '0:5:3:9' : null,
        locks: 1 + here + elsewhere + Number(waitsElsewhere),
      }))
      const count = readers.reduce((sum, { here }) => sum + here, 0)
      rows.push(WRITER, { kind: 'conflict', id: 0, requested: WRITER.requested, locks: count })
      const { blockers } = mariadbWaitsIn(rows).find(({ session }) => session === '99')!
      const holders = readers.flatMap(({ here }, index) => (here > 0 ? [String(index + 1)] : []))
      expect(holders).toEqual(expect.arrayContaining([...blockers]))
      if (readers.filter(({ here, elsewhere }) => here + elsewhere > 0).length === 1) expect(blockers).toEqual(holders)
    }),
    { numRuns: 500 },
  )
})
