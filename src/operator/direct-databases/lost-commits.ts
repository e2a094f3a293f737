import { type Gid, makeTxid, parseGid, systemClock, type Txid, txidTimeMs } from '../../base/index.ts'
import { DECIDING_CLUSTER, type Verdict } from '../../client/index.ts'
import { withTimeout } from '../../coordinator/admin/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import type { Deployment } from './deployment.ts'

/** A transaction that committed in another database, and has no commit row. */
export interface LostCommit {
  readonly txid: Txid
  readonly resource: string
  /** `foreign` may also mean that another application committed it, with its own tables. */
  readonly verdict: Verdict
}

export interface WitnessComparison {
  /** The newest first. */
  readonly lost: readonly LostCommit[]
  /** The number of witness rows that were read. */
  readonly rows: number
  /** Transactions without a commit row that may have used that database alone, and then need none. */
  readonly inconclusive: readonly Txid[]
  /** Defined if older rows were not compared: the time of the oldest one that was. */
  readonly stoppedAtMs: number | undefined
}

const PAGE_ROWS = 1_000
const ROWS_MAX = 200_000
const LOST_MAX = 500

/** Compares a database's witness rows with the commit rows, the newest first. Changes nothing. */
export async function findLostCommits(deployment: Deployment, database: Resource<unknown>): Promise<WitnessComparison> {
  const { name, kind, inDoubt } = database
  const lost = new Map<Txid, LostCommit>()
  const inconclusive: Txid[] = []
  let rows = 0
  let before: Gid | undefined
  const result = (stoppedAt?: Txid): WitnessComparison => {
    return { lost: [...lost.values()], rows, inconclusive, stoppedAtMs: stoppedAt && txidTimeMs(stoppedAt) }
  }
  for (;;) {
    const reading = inDoubt.newestWitnessed!(DECIDING_CLUSTER, before, PAGE_ROWS)
    const gids = await withTimeout(systemClock, deployment.options.waitMs, name, reading)
    const branches = gids.flatMap((gid) => parseGid(gid) ?? [])
    if (branches.length === 0) return result()
    rows += branches.length
    const isAccounted = await commitRowsBetween(deployment, branches.at(-1)!.txid, branches[0]!.txid)
    for (const { txid, branch } of branches.filter(({ txid }) => !isAccounted(txid))) {
      // In MySQL the only branch of a transaction writes a witness row too.
      if (kind === 'mysql' && branch === 0) inconclusive.push(txid)
      else lost.set(txid, { txid, resource: name, verdict: await deployment.decisions.peek(txid) })
      if (lost.size >= LOST_MAX) return result(txid)
    }
    if (gids.length < PAGE_ROWS) return result()
    if (rows >= ROWS_MAX) return result(branches.at(-1)!.txid)
    before = gids.at(-1)
  }
}

/** @returns whether a txid of this range has a commit row, or may have had one that the clean-up deleted */
async function commitRowsBetween({ store }: Deployment, oldest: Txid, newest: Txid): Promise<(txid: Txid) => boolean> {
  const committed = new Set<Txid>()
  let after: Txid | undefined = makeTxid(Math.max(0, txidTimeMs(oldest) - 1), new Uint8Array(10))
  while (after !== undefined) {
    const from: Txid = after
    const rows = await store.transact((tables) => tables.commitRows(from, txidTimeMs(newest) + 1, PAGE_ROWS))
    for (const { txid } of rows) committed.add(txid)
    after = rows[PAGE_ROWS - 1]?.txid
  }
  // After the rows, because the watermark rises before a deletion.
  const { watermarkMs } = await store.transact((tables) => tables.state())
  return (txid) => committed.has(txid) || txidTimeMs(txid) < watermarkMs
}
