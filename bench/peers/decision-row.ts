import type pg from 'pg'
import { debit, nextGid, type Transfer } from '../lib/accounts.ts'
import type { CreditedDatabase } from './credited-database.ts'

/** Only the second database prepares. The decision is a row that commits with the first one, and is never read or deleted. */
export async function withDecisionRow(left: pg.Pool, right: CreditedDatabase): Promise<Transfer> {
  await left.query('create table if not exists decisions (gid text collate "C" primary key)')
  return async (account) => {
    const gid = nextGid()
    const [from, to] = await Promise.all([left.connect(), right.connect()])
    await Promise.all([from.query('BEGIN'), to.beginBranch(gid)])
    await from.query(debit(account))
    await to.credit(account)
    await Promise.all([
      from.query({ name: 'decide', text: 'insert into decisions values ($1)', values: [gid] }),
      to.prepare(gid),
    ])
    await from.query('COMMIT')
    await to.commitPrepared(gid)
    from.release()
    to.release()
  }
}
