import { assert, type Clock, GID_PREFIX, sleep, toError } from '../../base/index.ts'
import {
  type CommitRow,
  canDecide,
  type DecidingSession,
  type DeferredCommitRow,
  type RefusedInsert,
} from '../../databases/sql/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn, remotesIn } from '../branches/branch.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import type { OnePhaseResult } from '../branches/session-branch.ts'
import { lostClaimAbort, votedAbort } from '../commit/abort-errors.ts'
import { DEFAULTS } from '../defaults.ts'
import { storeNeedsCoordinators, TransactionAbortedError, UnsupportedTransactionError } from '../errors.ts'
import { tenantOf } from '../tenants/tenant.ts'
import { type Decider, serverOf } from './decider.ts'
import type { DecisionClient } from './decision-client.ts'
import { entryOf, withCluster } from './row-names.ts'
import type { RemoteBranch } from './services/remote-branch.ts'

export type DecidingResult =
  | { readonly kind: 'committed' }
  | { readonly kind: 'aborted'; readonly error: Error }
  | { readonly kind: 'unknown'; readonly what: string; readonly cause: unknown }

const ignore = (): void => {}

/**
 * The branch whose commit decides a transaction. It inserts the commit row, and is never prepared.
 *
 * It is the application's own branch in the deciding database. A branch for the row alone is opened if there is none, or if the
 * application's only took locks: those must be held until the other databases have committed.
 */
export class DecidingBranch {
  readonly branch: DatabaseBranch
  /** The databases in which branches are prepared; see row-names.ts. */
  readonly #others: readonly string[]
  readonly #witnessed: readonly string[] | undefined
  readonly #tx: ActiveTransaction
  readonly #client: DecisionClient
  readonly #decider: Decider
  #deferred: DeferredCommitRow | undefined
  /** The insert of a deferred row whose votes were late. */
  #lateInsert: Promise<void> | undefined

  private constructor(
    tx: ActiveTransaction,
    client: DecisionClient,
    decider: Decider,
    branch: DatabaseBranch,
    prepared: readonly DatabaseBranch[],
  ) {
    this.#tx = tx
    this.#client = client
    this.#decider = decider
    this.branch = branch
    this.#others = withCluster(
      [...prepared.map(nameOf), ...remotesIn(tx.branches).map(entryInService)],
      decider.cluster,
    )
    this.#witnessed = prepared.some(promisesWitness) ? prepared.filter(promisesWitness).map(nameOf) : undefined
  }

  /** The application's branch in the deciding database. */
  static find(tx: ActiveTransaction): DatabaseBranch | undefined {
    return databasesIn(tx.branches).find(
      ({ resource }) => resource.name === tx.decideIn && tenantOf(resource) === undefined,
    )
  }

  /**
   * Does all that can fail or wait before anything is prepared, so that no prepared branch waits for a pool.
   *
   * @returns undefined if no decision is needed, because all branches only read, or the application has no decision tables
   * @throws UnsupportedTransactionError, TransactionAbortedError
   */
  static async open(
    tx: ActiveTransaction,
    client: DecisionClient,
    claimMs: number,
  ): Promise<DecidingBranch | undefined> {
    const databases = databasesIn(tx.branches)
    if (tx.branches.some(({ record }) => record.kind === 'kv')) throw storeNeedsCoordinators()
    const decider = tx.chooseDecider()
    if (client.settings.isList) for (const branch of databases) rename(branch, decider)
    const own = DecidingBranch.find(tx)
    const prepared: DatabaseBranch[] = []
    for (const other of databases) {
      if (other !== own && (other.mayHaveWritten || !(await tx.unlessAborted(other.isReadOnly())))) prepared.push(other)
    }
    const hasOthers = prepared.length + remotesIn(tx.branches).length > 0
    // Even if nothing is prepared, a write needs the row: without it, no process could tell the outcome.
    const needsRow =
      hasOthers || (own !== undefined && client.settings.needsClaims && !(await tx.unlessAborted(own.isReadOnly())))
    if (!needsRow) return undefined
    const isGuard = hasOthers && own?.commitStage === 'locks'
    if (isGuard) prepared.push(own)
    for (const branch of prepared) {
      assertRecoverable(branch, client)
      const obstacle = branch.session?.prepareObstacle?.()
      if (obstacle !== undefined) assertPreparable(branch, decider, await tx.unlessAborted(obstacle))
    }
    if (!tx.isClaimed) await tx.awaitClaim(claimMs)
    const branch = own === undefined || isGuard ? await tx.openAfterEnd(decider.database) : own
    return new DecidingBranch(tx, client, decider, branch, prepared)
  }

  /**
   * Inserts the commit row, or leaves that to the branch's COMMIT. Call `endVote` when the other branches have voted, or one has refused.
   *
   * @returns undefined if the row is deferred
   * @throws TransactionAbortedError
   */
  vote(idleMsMax: number): Promise<void> | undefined {
    const { txid, issuer, isClaimed, ageMs } = this.#tx
    const { deferredRows } = this.#client
    const { store } = this.#decider
    const { session } = this.branch
    assert(canDecide(session), 'the branch is open, in a database with a decision store')
    assert(issuer?.logId !== undefined, 'the txid was claimed')
    const row = { txid, others: this.#others, witnessed: this.#witnessed, server: serverOf(issuer.logId), idleMsMax }
    // The issuer may have met another server since the claim.
    if (!isClaimed) return Promise.reject(this.#refused('otherServer'))
    this.#deferred = deferredRows.allows(ageMs) ? store.deferCommitRow?.(session, row) : undefined
    if (this.#insertsLate()) deferredRows.add(txid, ignore)
    if (this.#deferred === undefined) return this.#insert(session, row)
    deferredRows.add(txid, () => {
      this.#lateInsert = this.#insert(session, row)
      // If a vote fails, no one waits for it.
      this.#lateInsert.catch(() => {})
    })
    return undefined
  }

  /** Whether the other branches must wait for the row, because a stall could leave them prepared without it. */
  get votesFirst(): boolean {
    return this.#insertsLate() && this.#client.deferredRows.hasStalledInVote
  }

  /** MySQL needs a round trip before the insert. */
  #insertsLate(): boolean {
    return this.branch.resource.kind === 'mysql'
  }

  /** @returns the insert of a deferred row, if that has begun. It must succeed before the COMMIT */
  endVote(): Promise<void> | undefined {
    if (this.#deferred !== undefined || this.#insertsLate()) this.#client.deferredRows.delete(this.#tx.txid)
    return this.#lateInsert
  }

  /**
   * After a COMMIT without an answer. If a failover has followed, only the old server's report of a termination proves the abort. The
   * inquiry still comes before the rollback, so that a commit row would overrule a server that reports it wrongly.
   */
  inquire(timeoutMs: number): Promise<Reply> {
    const { txid } = this.#tx
    const { cluster } = this.#decider
    if (this.branch.session?.wasTerminated === true) return this.#client.recordAbort(cluster, txid, timeoutMs)
    return this.#client.inquireIn(cluster, txid, timeoutMs)
  }

  /**
   * After a COMMIT that did not succeed. If no answer proves how it ended, only an inquiry can.
   *
   * @param inquiryMs how long to ask
   */
  async afterFailure(
    end: Exclude<OnePhaseResult, { kind: 'committed' }>,
    inquiryMs: number,
    clock: Clock,
  ): Promise<DecidingResult> {
    const { txid } = this.#tx
    const { cause } = end
    const participant = this.branch.resource.name
    const refusal = this.#deferred?.refusal
    if (refusal !== undefined) return { kind: 'aborted', error: this.#refused(refusal) }
    if (end.kind === 'aborted') return { kind: 'aborted', error: votedAbort(txid, participant, cause) }
    const what = `"${participant}" did not answer to COMMIT (${toError(cause).message})`
    const dueMs = clock.monotonicMs() + inquiryMs
    while (clock.monotonicMs() < dueMs) {
      const reply = await this.inquire(dueMs - clock.monotonicMs())
      const outcome = reply.kind === 'outcome' ? reply.outcome.kind : 'unknown'
      if (outcome === 'committed') return { kind: 'committed' }
      if (outcome === 'aborted') {
        const error = new TransactionAbortedError(what, {
          txid,
          reason: 'presumed',
          participant,
          retryable: true,
          cause,
        })
        return { kind: 'aborted', error }
      }
      // The database keeps the row locked until it notices that the session is gone.
      if (outcome !== 'preparing') break
      await sleep(clock, DEFAULTS.backoffMinMs)
    }
    return { kind: 'unknown', what, cause }
  }

  async #insert(session: DecidingSession, row: CommitRow): Promise<void> {
    const inserting = this.#decider.store.insertCommitRow(session, row)
    let result: 'inserted' | RefusedInsert
    try {
      result = await inserting
    } catch (cause) {
      this.branch.noteEscape(cause)
      throw votedAbort(row.txid, this.branch.resource.name, cause)
    }
    if (result !== 'inserted') throw this.#refused(result)
  }

  #refused(result: RefusedInsert): Error {
    const { txid, issuer } = this.#tx
    if (result === 'duplicate') {
      const what = 'another process found it prepared without a decision, and aborted it'
      return new TransactionAbortedError(what, { txid, reason: 'presumed', retryable: true })
    }
    issuer?.retire()
    return lostClaimAbort(txid, this.branch.resource.name)
  }
}

function nameOf({ resource }: DatabaseBranch): string {
  const { name } = resource
  const server = tenantOf(resource)?.server
  return server === undefined ? name : entryOf({ resource: server.name, tenant: name })
}

function entryInService({ record: { participant, branch } }: RemoteBranch): string {
  return entryOf({ resource: participant, branch })
}

/** P2: recovery asks only the database that a branch names, so all branches name the same one before any is prepared. */
function rename({ resource, session }: DatabaseBranch, { cluster }: Decider): void {
  session?.rename?.(cluster)
  if (session?.gid.startsWith(`${GID_PREFIX}${cluster}_`) === true) return
  throw new UnsupportedTransactionError(
    `the branches of "${resource.name}" can't name their deciding database, so it needs a single decideIn instead of a list`,
  )
}

/** A branch that only locked has nothing to lose. */
function promisesWitness({ session }: DatabaseBranch): boolean {
  return session?.onlyLocks !== true && session?.promiseWitness?.() === true
}

function assertRecoverable({ resource }: DatabaseBranch, { settings }: DecisionClient): void {
  const { name } = resource
  const owner = tenantOf(resource)?.owner
  if (owner === undefined ? !settings.resources.some((known) => known.name === name) : owner !== settings.tenants) {
    throw new UnsupportedTransactionError(
      `"${name}" is not among the resources of this Concordat, so no process could end its branch after a crash. Add ${owner === undefined ? 'it' : 'its Tenants'} to the option resources`,
    )
  }
}

function assertPreparable({ resource }: DatabaseBranch, { database }: Decider, obstacle: string | undefined): void {
  if (obstacle === undefined) return
  const { name } = resource
  const deciding = database.name
  throw new UnsupportedTransactionError(
    name === deciding
      ? `the transaction only locks rows in "${name}", which then must prepare to keep the locks, but ${obstacle} Or update the locked rows`
      : `only the deciding database, "${deciding}", works without PREPARE, and "${name}" can't prepare: ${obstacle} Or make "${name}" the deciding database, or use a saga`,
  )
}
