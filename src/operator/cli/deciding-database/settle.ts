import { type ClusterId, isExecution, parseGid, printable, type Txid, toError } from '../../../base/index.ts'
import { printLine, red } from '../../../base/terminal.ts'
import {
  assertMeant,
  confirmationPhrase,
  type ForceStanding,
  type KnownDecision,
  type Meant,
  SettleAgainstDecisionError,
  SettleNoDecisionError,
  SettleNotPreparedError,
  SettleTooEarlyError,
  SettleUnseenError,
  standingOf,
} from '../../../coordinator/admin-api/index.ts'
import type { Decision } from '../../../protocol/index.ts'
import type { Deployment, DeploymentAnswer, DeploymentBranch } from '../../direct-databases/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import { ExitCode, exitCodeOf } from '../exit-code.ts'
import type { Target } from '../flag-values.ts'
import { describeMs, report } from '../output.ts'
import { type OperatorFlags, operatorName, overrideReason } from '../override-options.ts'
import { FOUND } from '../settle/descriptions.ts'
import { assertAllRead, assertWitnessesRead } from '../settle/orphans.ts'
import { printAnswer, unreadIn } from './in-doubt.ts'
import { type DecidingFlags, withDeployment } from './options.ts'

export interface SettleFlags extends DecidingFlags, OperatorFlags {
  readonly yes?: boolean
}

interface Intent {
  readonly action: Decision
  readonly standing: ForceStanding
  readonly by: string
  readonly reason: string | undefined
}

/** Has either `found` or `error`. */
interface EndedBranch extends Intent, Pick<DeploymentBranch, 'txid' | 'branch' | 'gid' | 'resource'> {
  readonly found?: 'committed' | 'aborted'
  readonly error?: string
  readonly atMs: number
}

export const REASON_STORED_IN = 'only in the output of this command'
export const NOT_RECORDED = 'No log records this, so keep this output.'

/**
 * `settle --decide-in`: ends a transaction's prepared branches, or the one that `target` names.
 *
 * @param requested undefined: as the tables say
 */
export function settleTransaction(
  flags: SettleFlags,
  target: Target,
  requested: Decision | undefined,
  meant: Meant,
): Promise<void> {
  return withDeployment(flags, async (deployment) => {
    const { txid } = target
    const cluster = deployment.ownCluster(target.cluster)
    const before = await deployment.examine(txid)
    if (!flags.json) printAnswer(before, `No branch of ${txid} was found prepared.`)
    const branches = branchesToEnd(deployment, before, target, cluster)
    const first = branches.find(({ verdict }) => verdict !== 'stray') ?? branches[0]!
    const known = await knownDecision(deployment, first)
    const action = requested ?? decidedAction(first)
    if (action === 'commit') assertNoStray(first, branches, target)
    if (first.guarded) assertSafeToOverride(before, branches, action)
    assertAllowed(known, action, meant)

    const standing = standingOf(known, action)
    const isForced = standing !== 'asDecided'
    const reason = isForced ? await overrideReason(flags, action, REASON_STORED_IN) : flags.reason
    const places = [...new Set(branches.map(({ resource }) => resource))].join(', ')
    // A tenant's name may have characters that can't be typed.
    await confirmPhrase(confirmationPhrase(action, printable(places).trim(), standing), flags.yes === true)
    await secureDecision(deployment, first, action)

    const ended = await endBranches(deployment, branches, { action, standing, by: operatorName(flags), reason })
    report(flags, { settlements: ended, before }, () => printEnded(ended))
    if (unreadIn(before).length > 0 || before.tablesError !== undefined) process.exitCode ||= ExitCode.failed
  })
}

/** One branch that fails does not keep the others prepared. */
async function endBranches(
  deployment: Deployment,
  branches: readonly DeploymentBranch[],
  wanted: Intent,
): Promise<readonly EndedBranch[]> {
  const ended: EndedBranch[] = []
  for (const each of branches) {
    const { txid, branch, gid, resource } = each
    const intent: Intent = each.verdict === 'stray' ? { ...wanted, action: 'abort', standing: 'asDecided' } : wanted
    const failure = await deployment.settle(each, intent.action).catch(toError)
    if (failure instanceof Error) process.exitCode = exitCodeOf(failure)
    const found = intent.action === 'commit' ? 'committed' : 'aborted'
    const result = failure instanceof Error ? { error: failure.message } : ({ found } as const)
    ended.push({ txid, branch, gid, resource, ...intent, ...result, atMs: Date.now() })
  }
  return ended
}

function printEnded(ended: readonly EndedBranch[]): void {
  printLine('')
  for (const { gid, resource, found, error, standing, by, reason, atMs } of ended) {
    const start = `${new Date(atMs).toISOString()} ${gid} in ${resource}:`
    if (found === undefined) printLine(red(`${start} ${error}`))
    else if (standing === 'asDecided') printLine(`${start} ${FOUND[found]}, as decided`)
    else printLine(red(`${start} ${FOUND[found]} by ${by}: ${reason}`))
  }
  if (ended.some(({ standing }) => standing !== 'asDecided')) printLine(NOT_RECORDED)
}

/** They have one decision, and so one verdict, except for the strays. */
function branchesToEnd(
  { deciders }: Deployment,
  answer: DeploymentAnswer,
  { txid, branch }: Target,
  cluster: ClusterId | undefined,
): readonly DeploymentBranch[] {
  const clusterOf = ({ gid }: DeploymentBranch): ClusterId => parseGid(gid)!.cluster
  const chosen = answer.branches.filter((each) => branch === undefined || each.branch === branch)
  const branches = chosen.filter((each) => deciders.related(cluster ?? clusterOf(chosen[0]!)).includes(clusterOf(each)))
  const { verdict, decider = 'NAME' } = branches[0] ?? {}
  const ifLost = 'If the deciding database is lost for good, use --database instead of --decide-in.'
  if (answer.tablesError !== undefined && (verdict ?? 'unavailable') === 'unavailable')
    throw new SettleUnseenError(
      `the decision could not be read, so nothing was changed: ${answer.tablesError}\n${ifLost}`,
    )
  if (verdict === 'deciderNotGiven')
    throw new SettleNoDecisionError(
      `${txid} is decided by a database that was not given, so nothing was changed. Add it with the application's name: --decide-in ${decider}=URL\n${ifLost}`,
    )
  if (branches.length > 0) return branches
  assertAllRead(unreadIn(answer))
  const what = branch === undefined ? `no branch of ${txid} is` : `branch ${branch} of ${txid} is not`
  throw new SettleNotPreparedError(`${what} prepared in these databases. Nothing was changed.`)
}

/** The abort row of a guarded transaction shows that an inquiry or an operator has begun to roll it back. */
async function knownDecision({ deciders }: Deployment, branch: DeploymentBranch): Promise<KnownDecision> {
  const { txid, decision, guarded, committedSiblings = [] } = branch
  if (committedSiblings.length > 0) return { txid, decision, guarded, siblingsEnded: 'commit' }
  const hasAbortRow = guarded && (await deciders.hasAbortRow(parseGid(branch.gid)!))
  return { txid, decision, guarded, siblingsEnded: hasAbortRow ? 'abort' : undefined }
}

function decidedAction({ txid, verdict, guarded }: DeploymentBranch): Decision {
  if (guarded) throw noDecision(txid)
  return verdict === 'committed' ? 'commit' : 'abort'
}

function assertAllowed(known: KnownDecision, action: Decision, meant: Meant): void {
  // `assertMeant` would speak of a log.
  if (standingOf(known, action) === 'noDecision' && meant !== 'withoutDecision') throw noDecision(known.txid)
  assertMeant(known, action, meant)
}

function noDecision(txid: Txid): Error {
  return new SettleNoDecisionError(
    `these tables may lack the decision on ${txid}, so the right outcome is unknown. Nothing was changed. If you know it from elsewhere, add --commit or --abort, and --without-decision`,
  )
}

/** P1: a stray would repeat the work of its call. Without the commit row, only the operator can tell which branches are strays. */
function assertNoStray(first: DeploymentBranch, branches: readonly DeploymentBranch[], target: Target): void {
  if (first.verdict === 'stray')
    throw new SettleAgainstDecisionError(`${first.gid} is a stray, which can only be rolled back. Nothing was changed`)
  const mayBeStray = ({ isInService, branch, verdict }: DeploymentBranch): boolean =>
    (isInService ?? isExecution(branch)) && verdict !== 'committed' && verdict !== 'stray'
  if (target.branch === undefined && branches.some(mayBeStray))
    throw new SettleNoDecisionError(
      `a service's branch of ${first.txid} may be a stray, which the commit left out. Nothing was changed. Commit one branch at a time, with --branch`,
    )
}

function assertSafeToOverride(answer: DeploymentAnswer, branches: readonly DeploymentBranch[], action: Decision): void {
  const first = branches[0]!
  const waitMs = Math.max(...answer.branches.map(({ mayRunMs }) => mayRunMs))
  if (waitMs > 0)
    throw new SettleTooEarlyError(
      `${first.txid} may still be running, so nothing was changed. Try again in ${describeMs(waitMs)}`,
    )
  assertAllRead(unreadIn(answer))
  if (action === 'abort') assertWitnessesRead(first)
}

/**
 * What the operator was shown came from a read. Only a write makes it final: it waits for a synchronous standby, and its abort row
 * refuses the commit row of a process that had stalled.
 */
async function secureDecision({ deciders }: Deployment, shown: DeploymentBranch, action: Decision): Promise<void> {
  const { txid, guarded } = shown
  // The tables can't record an operator's commit, and an abort row would contradict it.
  if (guarded && action === 'commit') return
  const subject = parseGid(shown.gid)!
  const verdict = guarded ? await deciders.fence(subject) : (await deciders.ask('inquire', subject)).verdict
  if (verdict === 'undecided')
    throw new SettleTooEarlyError(
      `the application of ${txid} is still committing it, so nothing was changed. If it has stalled, wait for its timeoutMs or end its session in the deciding database`,
    )
  if (verdict === (shown.verdict === 'committed' || shown.verdict === 'stray' ? 'committed' : 'aborted')) return
  throw new SettleTooEarlyError(`${txid} has become "${verdict}" meanwhile, so nothing was changed. Repeat the command`)
}
