import type pg from 'pg'
import type * as base from '../../src/base/index.ts'
import type * as postgresModule from '../../src/databases/postgres/postgres.ts'
import type * as sqlModule from '../../src/databases/sql/index.ts'
import { credit, debit } from '../lib/accounts.ts'
import { built, builtFile } from '../lib/built.ts'
import type { Shared, Transfers } from './rows.ts'

const { issueTxid, parseBranchId, parseClusterId, SEQUENCE_COUNT } = await built<typeof base>('base')
const { PostgresResource, postgresDriver } = await builtFile<typeof postgresModule>('databases/postgres/postgres')
const { sharedPool } = await built<typeof sqlModule>('databases/sql')

const CLUSTER = parseClusterId('adapter')
/** Two processes use this file on the same servers, and their gids must differ. */
const ISSUER = process.pid as base.IssuerId
const [FIRST, SECOND] = [parseBranchId(0), parseBranchId(1)]

export type AdapterTransfer = (account: number, options: sqlModule.BeginOptions) => Promise<void>

let sequence = 0

/** The hand-written commit protocol over Concordat's PostgreSQL adapter, without `transaction()`. */
export async function openRows(shared: Shared): Promise<Transfers<'adapter'>> {
  const [alone, sharing] = [overAdapter(shared, false), overAdapter(shared, true)]
  const one = inOneDatabase(shared)
  return {
    adapter: (account) => alone(account, {}),
    sharing: (account) => sharing(account, {}),
    deferred: (account) => sharing(account, { mayDeferBegin: true }),
    oneAdapter: (account) => one(account, { mayDeferBegin: true }),
  }
}

export function overAdapter({ pools: [left, right], log }: Shared, sharesSessions: boolean): AdapterTransfer {
  const [debited, credited] = [resourceOf(left, 'left', sharesSessions), resourceOf(right, 'right', sharesSessions)]
  return async (account, options) => {
    const txid = nextTxid()
    const [from, to] = await Promise.all([
      debited.begin({ cluster: CLUSTER, txid, branch: FIRST }, options),
      credited.begin({ cluster: CLUSTER, txid, branch: SECOND }, options),
    ])
    await from.session.query(debit(account))
    await to.session.query(credit(account))
    for (const vote of await Promise.all([from.prepare(), to.prepare()])) {
      if (vote.kind !== 'commit') throw new Error(`a branch voted ${vote.kind}`, { cause: vote })
    }
    await log.write()
    await Promise.all([from.commit(), to.commit()])
  }
}

export function inOneDatabase({ pools: [left] }: Shared): AdapterTransfer {
  const debited = resourceOf(left, 'left', true)
  return async (account, options) => {
    const branch = await debited.begin({ cluster: CLUSTER, txid: nextTxid(), branch: FIRST }, options)
    await branch.session.query(debit(account))
    await branch.commitOnePhase()
  }
}

function nextTxid(): base.Txid {
  return issueTxid(Date.now(), ISSUER, ++sequence % SEQUENCE_COUNT)
}

function resourceOf(pool: pg.Pool, name: string, sharesSessions: boolean): sqlModule.Resource<pg.PoolClient> {
  const shared = sharesSessions ? sharedPool(pool, name) : undefined
  return new PostgresResource({ name }, postgresDriver<pg.PoolClient>(pool), async () => {}, shared)
}
