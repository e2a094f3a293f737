import { type CoordinatorClient, databaseOf } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import type { Branch } from '../branches/branch.ts'
import { DatabaseBranch } from '../branches/database-branch.ts'
import { UnsupportedTransactionError } from '../errors.ts'
import { refusedAbort } from './abort-errors.ts'
import { isInTenant } from './tenant-branches.ts'

/** P7: no branch is prepared in a database in which the coordinators could not end it after a crash. They are asked once for each. */
export class KnownDatabases {
  readonly #coordinators: Pick<CoordinatorClient, 'configuredDatabases'>
  readonly #names = new Set<string>()

  constructor(coordinators: Pick<CoordinatorClient, 'configuredDatabases'>) {
    this.#coordinators = coordinators
  }

  needsCheck({ branches }: ActiveTransaction): boolean {
    return this.#coordinators.configuredDatabases !== undefined && branches.some((branch) => this.#isNew(branch))
  }

  /** @throws UnsupportedTransactionError; TransactionAbortedError if no leader answers */
  async check({ txid, branches }: ActiveTransaction, timeoutMs: number): Promise<void> {
    const answer = await this.#coordinators.configuredDatabases!(timeoutMs)
    if ('code' in answer && answer.retryable) throw refusedAbort(txid, answer)
    // A leader of the previous release does not tell, and warns at the commit.
    const known = 'code' in answer ? branches.flatMap(({ record }) => databaseOf(record) ?? []) : answer
    for (const name of known) this.#names.add(name)
    for (const branch of branches.filter((each) => this.#isNew(each))) {
      if (branch instanceof DatabaseBranch && (await branch.isReadOnly())) continue
      throw new UnsupportedTransactionError(
        `the coordinators do not know the database "${databaseOf(branch.record)}" (they know: ${known.join(', ') || 'none'}), so they could not end its branch after a crash. Add it to resources on every coordinator, or of Concordat.embedded()`,
      )
    }
  }

  /** Tenants have their own check. */
  #isNew(branch: Branch): boolean {
    const name = databaseOf(branch.record)
    return name !== undefined && !this.#names.has(name) && !isInTenant(branch)
  }
}
