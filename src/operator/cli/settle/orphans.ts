import { Option } from 'commander'
import { BRANCHES_MAX, type BranchId, listSome, parseGid } from '../../../base/index.ts'
import { printLine, printLines, red } from '../../../base/terminal.ts'
import {
  assertMeant,
  confirmationPhrase,
  type InDoubtBranch,
  type Meant,
  type SettleAnswer,
  SettleNotPreparedError,
  SettleTooEarlyError,
  SettleUnseenError,
  standingOf,
} from '../../../coordinator/admin-api/index.ts'
import type { Decision } from '../../../protocol/index.ts'
import type { DirectAnswer, DirectDatabases } from '../../direct-databases/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import { ExitCode } from '../exit-code.ts'
import type { Target } from '../flag-values.ts'
import { describeMs, printJson, report } from '../output.ts'
import { type OperatorFlags, operatorName, overrideReason } from '../override-options.ts'
import { FOUND } from './descriptions.ts'
import { printBranchesAndResources } from './in-doubt-output.ts'
import { printTransaction } from './settle-output.ts'

// `in-doubt` and `settle` with `--database`: they ask no coordinator, so no decision is known and nothing is recorded.

/** The flags of these commands without a fleet. */
export interface DirectFlags extends OperatorFlags {
  readonly database: readonly string[]
  readonly timeout: number
  readonly json?: boolean
  readonly yes?: boolean
}

/** How the operator wants a branch settled. */
export interface DirectOverride {
  readonly branch: BranchId
  readonly action: Decision
  readonly mean: Meant
}

const NO_LOG =
  'No coordinator was asked. If the log of these branches still exists, start its coordinator instead: it ends them as decided. If their gids begin with cdt_decide-in or cdt_in-, use --decide-in. With cdt_at-, an application has called this service: start that application, or use its --decide-in.'

/** `--database URL`, which may be repeated. */
export function directDatabaseOption(): Option {
  const text = 'inspect this database instead of asking coordinators, for orphans; repeat it for each database'
  return new Option('--database <url>', text).argParser((url: string, earlier: readonly string[] = []) => [
    ...earlier,
    url,
  ])
}

export function listOrphans(flags: DirectFlags, limit: number): Promise<void> {
  return withDatabases(flags, async (databases) => {
    const answer = await databases.list(limit)
    report(flags, answer, () => {
      printLines([NO_LOG, ''])
      printBranchesAndResources(
        answer,
        answer.young.length === 0 ? undefined : 'No branch is old enough to be an orphan.',
      )
      if (answer.young.length > 0)
        printLine(`Not listed: ${answer.young.length} that may belong to running transactions.`)
    })
    if (answer.resources.some(({ error }) => error !== undefined)) process.exitCode = ExitCode.failed
  })
}

/** Shows a transaction's branches, and settles one if an override is given. */
export function settleOrphan(
  flags: DirectFlags,
  { txid, cluster }: Target,
  override: DirectOverride | undefined,
): Promise<void> {
  return withDatabases(flags, async (databases) => {
    const answer = await databases.list(BRANCHES_MAX, { txid, cluster })
    if (answer.young.length > 0) {
      const waitMs = Math.max(...answer.young.map((each) => each.waitMs))
      throw new SettleTooEarlyError(
        `${txid} may still be running, so nothing was changed. Try again in ${describeMs(waitMs)}`,
      )
    }
    const known = transactionStateOf(txid, answer)
    if (!flags.json) {
      printLines([NO_LOG, ''])
      if (known.prepared.length + known.unseen.length > 0) printTransaction(known)
      else
        printLine(
          `No branch of ${txid}${cluster === undefined ? '' : ` of cluster ${cluster}`} is prepared in these databases.`,
        )
    }
    if (override !== undefined) return await applyOverride(databases, known, { ...override, txid }, flags)
    if (flags.json) printJson(known)
    if (known.unseen.length > 0) process.exitCode = ExitCode.failed
  })
}

async function applyOverride(
  databases: DirectDatabases,
  known: TransactionState,
  { txid, branch, action, mean }: DirectOverride & Pick<Target, 'txid'>,
  flags: DirectFlags,
): Promise<void> {
  assertAllRead(known.unseen.map(({ resource }) => resource))
  const found = known.prepared.find((each) => each.branch === branch)
  if (found === undefined)
    throw new SettleNotPreparedError(
      `branch ${branch} of ${txid} is not prepared in these databases. Nothing was changed.`,
    )
  if (action === 'abort') assertWitnessesRead(found)
  assertMeant({ ...known, txid }, action, mean)
  const reason = await overrideReason(flags, `${action} branch ${branch}`, 'only in the output of this command')
  await confirmPhrase(confirmationPhrase(action, found.resource, known.forcing[action]), flags.yes === true)
  await databases.settle(found, action)
  const result = action === 'commit' ? 'committed' : 'aborted'
  const settlement = {
    txid,
    branch,
    gid: found.gid,
    action,
    found: result,
    by: operatorName(flags),
    reason,
    atMs: Date.now(),
  }
  if (flags.json) return printJson({ settlement, before: known })
  const line = `${new Date(settlement.atMs).toISOString()} ${found.gid} in ${found.resource}: ${FOUND[result]} by ${settlement.by}: ${reason}`
  printLines([red(`\n${line}`), 'No log records this, so keep this output.'])
}

/** A database that can't be read may hold the proof of a commit. @throws SettleUnseenError */
export function assertAllRead(unread: readonly string[]): void {
  if (unread.length === 0) return
  throw new SettleUnseenError(
    `${unread.join(', ')} could not be read. Nothing was changed. Repeat the command when it answers, or leave it out.`,
  )
}

/** @throws SettleUnseenError */
export function assertWitnessesRead({ unreadWitnesses = [] }: Pick<InDoubtBranch, 'unreadWitnesses'>): void {
  if (unreadWitnesses.length === 0) return
  throw new SettleUnseenError(
    `the witness rows of ${listSome(unreadWitnesses)} could not be read, and may prove a commit. Nothing was changed. Name a database in the URL, and a user that may read concordat_witness.`,
  )
}

type TransactionState = Omit<SettleAnswer, 'node'>

function transactionStateOf(txid: Target['txid'], { branches, resources }: DirectAnswer): TransactionState {
  const isProvenCommitted = branches.some(({ committedSiblings = [] }) => committedSiblings.length > 0)
  const known = {
    decision: { kind: 'unknown' },
    guarded: true,
    siblingsEnded: isProvenCommitted ? 'commit' : undefined,
  } as const
  return {
    ...known,
    cluster: parseGid(branches[0]?.gid ?? '')?.cluster ?? '',
    txid,
    transaction: null,
    prepared: branches,
    ended: [],
    unseen: resources.flatMap(({ name, error }) => (error === undefined ? [] : [{ resource: name, error }])),
    forcing: { commit: standingOf(known, 'commit'), abort: standingOf(known, 'abort') },
    settlements: [],
  }
}

async function withDatabases(flags: DirectFlags, work: (databases: DirectDatabases) => Promise<void>): Promise<void> {
  const { DirectDatabases } = await import('../../direct-databases/index.ts')
  await using databases = await DirectDatabases.open(flags.database, flags.timeout)
  await work(databases)
}
