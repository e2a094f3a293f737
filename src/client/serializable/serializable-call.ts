import { assert, type Txid } from '../../base/index.ts'
import {
  type AnyResource,
  type BeginOptions,
  type BranchIdentity,
  type BranchSession,
  type CommitOrdering,
  GLOBALLY_SERIALIZABLE,
  type OrderingRequest,
} from '../../databases/sql/index.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import { votedAbort } from '../commit/abort-errors.ts'
import { UnsupportedTransactionError } from '../errors.ts'
import { tenantOf } from '../tenants/tenant.ts'

/** After this many conflicts, a transaction that only reads keeps writers out. Before that, it disturbs no other. */
const CONFLICTS_MAX = 2

/** The refusal of a participant that can't order its commits. */
export function notSerializable(participant: string): UnsupportedTransactionError {
  return new UnsupportedTransactionError(
    `${participant} can't take part at the level '${GLOBALLY_SERIALIZABLE}', which only PostgreSQL, MySQL and MariaDB can give. Use another level for this transaction`,
  )
}

/**
 * The attempts of one `transaction()` at the level `globally serializable`.
 *
 * In PostgreSQL a reader loses every conflict with a writer that prepares first, so a report over busy tables would never commit. Its
 * later attempts therefore keep writers out. A writer that meets such a reader aborts, and waits for it between two attempts, when it holds
 * no locks that the reader might need.
 */
export class SerializableCall {
  readonly #used: Set<CommitOrdering>
  readonly #attempts: number
  #conflicts = 0
  #hasWritten = false
  #excludesWriters = false

  /** @param used collects the databases that `Concordat.close()` must release */
  constructor(used: Set<CommitOrdering>, attempts: number) {
    this.#used = used
    this.#attempts = attempts
  }

  refusalOf(participant: {
    readonly kind: string
    readonly name: string
    readonly ordering?: unknown
  }): Error | undefined {
    const { kind, name, ordering } = participant
    if (ordering === undefined) return notSerializable(`"${name}"`)
    if (kind !== 'postgres' || tenantOf(participant as AnyResource<unknown>) === undefined) return undefined
    return new UnsupportedTransactionError(
      `the PostgreSQL tenant "${name}" can't take part at the level '${GLOBALLY_SERIALIZABLE}', because its pool may close while it has a helper transaction. List the database in resources, or use another level`,
    )
  }

  /** As `resource.begin`, for a database without a refusal. */
  async begin(
    resource: AnyResource<unknown>,
    identity: BranchIdentity,
    options: BeginOptions,
    { signal, remainingMs }: { readonly signal: AbortSignal; readonly remainingMs: number },
  ): Promise<BranchSession<unknown>> {
    const { ordering, name } = resource
    assert(ordering !== undefined, 'other databases were refused')
    if (ordering.release !== undefined) this.#used.add(ordering)
    await ordering.admit(signal)
    const request: OrderingRequest = { excludesWritersMs: this.#excludesWriters ? remainingMs : undefined }
    const session = await resource.begin(identity, { ...options, ordering: request })
    if (session.ordered !== undefined) return session
    // A wrapper of the database has dropped the option.
    await session.abort().catch(() => {})
    throw notSerializable(`"${name}"`)
  }

  /** Precedes the commit of sealed branches. Each rejects with a TransactionAbortedError. */
  ready(txid: Txid, branches: readonly DatabaseBranch[]): Promise<void>[] {
    return branches.flatMap(
      ({ session, resource }) =>
        session?.ordered?.ready()?.catch((cause) => Promise.reject(votedAbort(txid, resource.name, cause))) ?? [],
    )
  }

  /** Plans the attempt after one that has failed, and waits until no reader is in its way or `isOver`. */
  async afterFailure(attempt: number, branches: readonly DatabaseBranch[], isOver: () => boolean): Promise<void> {
    const ordered = branches.flatMap(({ session }) => session?.ordered ?? [])
    this.#hasWritten ||= ordered.some(({ hasWritten }) => hasWritten)
    if (ordered.some(({ refusal }) => refusal === 'conflict')) this.#conflicts += 1
    const isLastChance = this.#conflicts > 0 && attempt + 1 === this.#attempts
    this.#excludesWriters = !this.#hasWritten && (this.#conflicts >= CONFLICTS_MAX || isLastChance)
    if (!ordered.some(({ refusal }) => refusal === 'excluded')) return
    // The reader's branches don't end at the same moment.
    for (const { resource } of branches) {
      let isExcluded = true
      while (isExcluded && !isOver()) isExcluded = (await resource.ordering?.excludesWriters?.()) === true
    }
  }
}
