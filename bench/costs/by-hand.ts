import type pg from 'pg'
import type { Gid } from '../../src/base/index.ts'
import type * as openingModule from '../../src/databases/postgres/branch/opening.ts'
import type * as driverModule from '../../src/databases/postgres/driver.ts'
import type * as pipelineModule from '../../src/databases/postgres/pg/pipeline.ts'
import type { PgClientShape } from '../../src/databases/postgres/pg/shapes.ts'
import type * as positionModule from '../../src/databases/postgres/wal-position.ts'
import { credit, debit, nextGid, type Transfer } from '../lib/accounts.ts'
import { builtFile } from '../lib/built.ts'
import type { Shared, Transfers } from './rows.ts'

const { openingSql } = await builtFile<typeof openingModule>('databases/postgres/branch/opening')
const { PgPipeline } = await builtFile<typeof pipelineModule>('databases/postgres/pg/pipeline')
const { WITH_LSN } = await builtFile<typeof positionModule>('databases/postgres/wal-position')

// The statements that src/databases/postgres/branch/branch-statements.ts sends with PREPARE.
const MARKER = { text: `SELECT current_setting('concordat.branch', true) AS branch` }
const IDENTIFY = `${MARKER.text}, pg_current_xact_id_if_assigned()::text AS xid`
const EVIDENCE = { text: `${IDENTIFY}${WITH_LSN}` }
const WITH_ROLE_RESET = [EVIDENCE, { text: 'SET CONSTRAINTS ALL IMMEDIATE' }, { text: `SET LOCAL role = 'none'` }]

type Prepare = (session: pg.PoolClient, gid: Gid) => Promise<unknown>

/** The hand-written transfer, with more and more of Concordat's statements. They are sent as the adapter sends them. */
export async function openRows({ pools: [left, right], log }: Shared): Promise<Transfers<'byHand'>> {
  const transfer =
    (begin: (gid: Gid) => string, prepare: Prepare): Transfer =>
    async (account) => {
      const gid = nextGid() as Gid
      const [from, to] = await Promise.all([left.connect(), right.connect()])
      const both = (sql: string) => Promise.all([from.query(sql), to.query(sql)])
      await both(begin(gid))
      await from.query(debit(account))
      await to.query(credit(account))
      await Promise.all([prepare(from, gid), prepare(to, gid)])
      await log.write()
      await both(`COMMIT PREPARED '${gid}'`)
      from.release()
      to.release()
    }
  const beginMarked = (gid: Gid): string => openingSql(gid, [{ text: 'BEGIN' }])
  return {
    byHand: transfer(
      () => 'BEGIN',
      (session, gid) => session.query(`PREPARE TRANSACTION '${gid}'`),
    ),
    marker: transfer(beginMarked, prepareAfter([MARKER])),
    evidence: transfer(beginMarked, prepareAfter([EVIDENCE])),
    role: transfer(beginMarked, prepareAfter(WITH_ROLE_RESET)),
    async oneByHand(account) {
      const session = await left.connect()
      await session.query('BEGIN')
      await session.query(debit(account))
      await session.query('COMMIT')
      session.release()
    },
  }
}

function prepareAfter(statements: readonly driverModule.OwnStatement[]): Prepare {
  return (session, gid) =>
    PgPipeline.of(session as unknown as PgClientShape, session)!
      .run([...statements, { text: `PREPARE TRANSACTION '${gid}'`, isUnnamed: true }])
      .then(({ rows: [row] }) => {
        if (row?.branch !== gid) throw new Error(`the transaction of ${gid} has ended before its PREPARE`)
      })
}
