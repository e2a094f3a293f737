import { systemClock, type Txid, toError } from '../../base/index.ts'
import {
  type Comparison,
  compareWitnesses,
  DECIDING_CLUSTER,
  END_OF_TIME_MS,
  firstTxidAt,
  type Mismatch,
} from '../../client/index.ts'
import { withTimeout } from '../../coordinator/admin/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import type { Deployment } from './deployment.ts'

const ANY_ROW = { cluster: DECIDING_CLUSTER, after: firstTxidAt(0), last: firstTxidAt(END_OF_TIME_MS), limit: 1 }

/** Compares all commit rows with the witness rows of each other database. Changes nothing. @throws the errors of the decision tables */
export async function findLostCommits({
  store,
  others,
  options,
}: Deployment): Promise<ReadonlyMap<string, Comparison>> {
  const witnessing = new Set<string>()
  const failed = new Map<string, Comparison>()
  const probe = async ({ name, inDoubt }: Resource<unknown>): Promise<void> => {
    try {
      const rows = await withTimeout(systemClock, options.waitMs, name, inDoubt.witnesses!.page(ANY_ROW))
      if (rows?.length === 1) witnessing.add(name)
    } catch (thrown) {
      failed.set(name, { mismatches: new Map(), witnessRows: 0, commitRows: 0, error: toError(thrown) })
    }
  }
  await Promise.all(others.map(probe))
  const databases = others.filter(({ name }) => !failed.has(name))
  return new Map([
    ...(await compareWitnesses({
      cluster: DECIDING_CLUSTER,
      store,
      databases,
      fromMs: 0,
      beforeMs: END_OF_TIME_MS,
      witnessing,
    })),
    ...failed,
  ])
}

export function txidsWith({ mismatches }: Comparison, ...kinds: readonly Mismatch[]): readonly Txid[] {
  return [...mismatches].flatMap(([txid, kind]) => (kinds.includes(kind) ? txid : []))
}
