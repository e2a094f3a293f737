import { type BranchRecord, type CoordinatorClient, tenantsName, withoutWitnessMark } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import type { Branch } from '../branches/branch.ts'
import { DatabaseBranch } from '../branches/database-branch.ts'
import { UnsupportedTransactionError } from '../errors.ts'
import { tenantOf } from '../tenants/tenant.ts'
import { refusedAbort } from './abort-errors.ts'

/**
 * A branch as the coordinators record it: that of a tenant belongs to its server. Its evidence loses the witness mark, because the ledger
 * keeps the table of each mark for ever, and has room for few.
 */
export function recordOf(branch: Branch): BranchRecord {
  const { record } = branch
  const server = branch instanceof DatabaseBranch ? tenantOf(branch.resource)?.server : undefined
  if (server === undefined) return record
  const evidence = withoutWitnessMark(record.evidence) ?? record.evidence
  return { ...record, participant: tenantsName(server), evidence }
}

export function isInTenant(branch: Branch): branch is DatabaseBranch {
  return branch instanceof DatabaseBranch && tenantOf(branch.resource) !== undefined
}

/**
 * Checks that the coordinators could end each branch that is about to be prepared in a tenant.
 *
 * @throws UnsupportedTransactionError; TransactionAbortedError if no leader answers
 */
export async function assertTenantsRecoverable(
  tx: ActiveTransaction,
  coordinators: Pick<CoordinatorClient, 'tenantServers'>,
  timeoutMs: number,
): Promise<void> {
  const servers = (await coordinators.tenantServers?.(timeoutMs)) ?? []
  if ('code' in servers) throw refusedAbort(tx.txid, servers)
  for (const branch of tx.branches.filter(isInTenant)) {
    const obstacle = obstacleOf(branch, servers)
    if (obstacle === undefined || (await branch.isReadOnly())) continue
    const name = JSON.stringify(branch.resource.name)
    throw new UnsupportedTransactionError(`the coordinators could not recover the tenant ${name}: ${obstacle}`)
  }
}

function obstacleOf({ resource }: DatabaseBranch, servers: readonly string[]): string | undefined {
  const { server } = tenantOf(resource)!
  if (server === undefined)
    return 'its Tenants has no option servers. Give it a database on each server, with the name that the coordinators know'
  if (!servers.includes(tenantsName(server)))
    return `they don't look for tenants on the server of "${server.name}". Set tenants: true for that resource on every coordinator, and upgrade those that don't know the key; or add the Tenants to resources of Concordat.embedded()`
  return undefined
}
