import { type Edit, edit, type Mutant, variantOf } from './mutant.ts'

const COMMITTER = 'src/client/commit/committer.ts'
const BRANCH = 'src/client/deciding-database/deciding-branch.ts'
const DECIDER = 'src/client/deciding-database/decider.ts'
const SERVERS = 'src/client/deciding-database/servers.ts'
const DECISIONS = 'src/client/deciding-database/decisions.ts'
const CLEANER = 'src/client/deciding-database/cleaner.ts'

const LOCK = 'const row = await tables.lock(txid, obstacle === undefined)'
const WATERMARK = "txidTimeMs(txid) < after.watermarkMs ? 'forgotten' : 'aborted'"
const RAISE = 'await tables.raiseWatermark(txidTimeMs(newest.txid) + 1)'

function variant(name: string, mistake: string, ...edits: readonly Edit[]): Mutant {
  return variantOf(name, 'deciding', mistake, ...edits)
}

/** Makes the mistake of a variant in another way, or one that the model does not have. */
function other(name: string, mistake: string, ...edits: readonly Edit[]): Mutant {
  return { name, profile: 'deciding', mistake, edits }
}

/** Mistakes of a client with a deciding database (docs/internals/models.md). */
export const DECIDING_MUTANTS: readonly Mutant[] = [
  variant(
    'decide-before-votes',
    'the client sends COMMIT when the commit row is inserted, without waiting for the votes',
    edit(
      COMMITTER,
      'if (commitRow !== undefined) votes.push(commitRow)',
      'if (commitRow !== undefined) return void Promise.allSettled(votes), [commitRow]',
    ),
  ),
  variant(
    'decide-without-row',
    'the client sends COMMIT although an abort row has refused its commit row',
    edit(BRANCH, "if (result !== 'inserted') throw", "if (result === 'otherServer') throw"),
  ),
  variant(
    'rollback-without-answer',
    'the client takes a COMMIT without an answer for an abort',
    edit(BRANCH, "if (end.kind === 'aborted') return", 'if (true) return'),
  ),
  variant(
    'inquiry-only-reads',
    'an inquiry reads the row, and takes a missing one for an abort',
    edit(DECISIONS, LOCK, "const row = (await tables.read(txid))?.isCommitted ? 'commit' : 'abort'"),
  ),
  variant(
    'inquiry-leaves-no-row',
    'an inquiry waits for the key, but rolls its abort row back',
    edit(
      DECISIONS,
      LOCK,
      `${LOCK}\n      if (row === 'abort' && !obstacle) throw Object.assign(new Error(), { state })`,
    ),
    edit(
      DECISIONS,
      "    })\n    return verdict === 'aborted'",
      `    }).catch((error) => {
      if (error.cause?.state === undefined) throw error
      return { verdict: 'aborted', state: error.cause.state }
    })\n    return verdict === 'aborted'`,
    ),
  ),
  variant(
    'lock-timeout-aborts',
    'an inquiry takes a locked key for an abort',
    edit(DECISIONS, "locked: 'undecided'", "locked: 'aborted'"),
  ),
  variant(
    'commit-row-only-read',
    'an inquiry believes a commit row that the synchronous standby may not have',
    edit(DECISIONS, LOCK, "const row = (await tables.read(txid))?.isCommitted ? 'commit' : await tables.lock(txid)"),
  ),
  variant('no-watermark', 'an inquiry ignores the watermark', edit(DECISIONS, WATERMARK, "'aborted'")),
  variant(
    'watermark-before-row',
    'an inquiry uses the watermark that it read before the row',
    edit(DECISIONS, WATERMARK, WATERMARK.replace('after', 'before')),
  ),
  variant(
    'watermark-of-other-tables',
    'an inquiry uses the watermark of other tables than those that had the row',
    edit(DECISIONS, 'after.server !== before.server || !isSame(after.history, before.history)', 'false'),
  ),
  variant(
    'delete-before-watermark',
    'the cleaner raises the watermark in a second transaction, after the deletion',
    edit(CLEANER, RAISE, ''),
    edit(
      CLEANER,
      'this.deleted += ended.length',
      `if (newest) await store.transact(async (tables) => ${RAISE})\n      this.deleted += ended.length`,
    ),
  ),
  variant(
    'list-before-read',
    'the cleaner lists the branches before it reads the commit rows',
    edit(CLEANER, '      const listings = await this.#list(rows)\n', ''),
    edit(
      CLEANER,
      'const rows = await',
      'const listings = await this.#list([{ others: this.#parts.answering().map(({ name }) => name) }])\n      const rows = await',
    ),
  ),
  variant(
    'delete-by-age',
    'the cleaner deletes an old commit row although a branch of it is listed',
    edit(CLEANER, '(branch) => branch.txid === txid', '() => false'),
  ),
  variant(
    'skip-unlisted-database',
    'the cleaner takes a database that it does not know, or that does not answer, for empty',
    edit(CLEANER, '?.some(matches) === false', '?.some(matches) !== true'),
  ),
  other(
    'believe-standby',
    'the cleaner believes the empty list of a standby',
    edit(SERVERS, '.listOnPrimary?.(cluster, { isDurable: true, ...WHOLE_SERVER })', '.list(cluster)'),
  ),
  variant(
    'prepare-unclaimed',
    'the client prepares its branches without waiting for the claim in the deciding database',
    edit(BRANCH, 'if (!tx.isClaimed) await', 'if (tx.issuer?.logId === undefined) await'),
  ),
  variant(
    'claim-in-any-tables',
    'a claim is recorded in other tables than those that the issuer expects',
    edit(DECISIONS, 'if (!isExpected(state)) return state', 'isExpected(state)'),
  ),
  variant(
    'forget-unanswered-claim',
    'a claim that may be recorded in the original is repeated in a copy',
    edit(DECIDER, 'hasUnanswered: mayHaveWritten &&', 'hasUnanswered: false &&'),
  ),
  other(
    'claim-row-fills-gap',
    'a claim after a gap extends the earlier row, over txids that another server owns',
    edit(DECISIONS, ' && each.beforeMs >= claim.fromMs', ''),
  ),
  variant(
    'insert-on-any-server',
    'the client commits on another server than the one that has the claim',
    edit(
      BRANCH,
      "if (result !== 'inserted') throw",
      "if (result !== 'inserted' && !(result === 'otherServer' && this.#tx.isClaimed)) throw",
    ),
  ),
  variant(
    'presume-unclaimed',
    'an inquiry presumes the abort of a txid without a claim',
    edit(DECISIONS, "if (claim === undefined) return 'foreign'", 'if (claim === undefined) return undefined'),
  ),
  variant(
    'presume-after-failover',
    'an inquiry ignores the timeline, also without synchronousFailover',
    edit(DECISIONS, 'const isIntact = this.#isFailoverSynchronous', 'const isIntact = true'),
  ),
  variant(
    'presume-after-restore',
    'with synchronousFailover, an inquiry also trusts restored tables',
    edit(DECISIONS, '? claim.history.tables === history.tables', '? true'),
  ),
  variant(
    'owner-presumes-abort',
    'after a failover, a client takes the missing row of its unanswered COMMIT for an abort',
    edit(BRANCH, 'this.branch.session?.wasTerminated === true', 'true'),
  ),
  variant(
    'trust-any-abort-row',
    'an inquiry trusts every abort row of another history',
    edit(DECISIONS, 'found?.isProven !== true', 'found === undefined'),
  ),
  variant(
    'delete-claim-while-prepared',
    'the cleaner deletes an old claim although a branch of its issuer is listed',
    edit(CLEANER, '(branch) => keyOf(branch) === issuer', '() => false'),
  ),
]
