import { type BranchId, type ClusterId, makeGid, type Txid, txidTimeMs } from '../../../base/index.ts'
import { type ServerConfig, witnessTableOf } from '../../../coordinator/config/index.ts'

/** The SQL with which a caller begins and prepares its branch. The ids have only characters that are safe in quotes. */
export function statementsFor(
  database: ServerConfig['resources'][number],
  cluster: ClusterId,
  txid: Txid,
  branch: BranchId,
): { readonly begin: readonly string[]; readonly prepare: readonly string[] } {
  const gid = makeGid(cluster, txid, branch)
  if (database.kind === 'postgres') return { begin: ['BEGIN'], prepare: [`PREPARE TRANSACTION '${gid}'`] }
  const xid = `'cdt_${cluster}_${txid}','${branch}',1`
  const table = witnessTableOf(database)
  // The row proves later that the branch was committed. Only where it is asked for: a caller may lack the right to write it.
  const witness =
    table === undefined ? [] : [`INSERT INTO ${table} (gid, made_ms) VALUES ('${gid}', ${txidTimeMs(txid)})`]
  return { begin: [`XA START ${xid}`], prepare: [...witness, `XA END ${xid}`, `XA PREPARE ${xid}`] }
}
