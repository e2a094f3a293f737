import { setTimeout as pause } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import { type BranchId, ConcordatError, parseBranchNumber } from '../../../base/index.ts'
import { printLine } from '../../../base/terminal.ts'
import {
  assertMeant,
  confirmationPhrase,
  type ForceAnswer,
  type Meant,
  type SettleAnswer,
  standingOf,
} from '../../../coordinator/admin-api/index.ts'
import type { Decision } from '../../../protocol/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import { addCoordinatorOptions, type CoordinatorFlags } from '../connection-options.ts'
import { addDecidingOptions, type DecidingFlags } from '../deciding-database/options.ts'
import { settleTransaction } from '../deciding-database/settle.ts'
import { trustHistory, trustHistoryOption } from '../deciding-database/trust-history.ts'
import { ExitCode } from '../exit-code.ts'
import { flagValue, parseTarget, type Target, wholeNumber } from '../flag-values.ts'
import { askOnce, askWithRetry, OVERRIDE_STEPS, waitMsOf } from '../leader-requests.ts'
import { printJson, report } from '../output.ts'
import { aloneOf, aloneOption, operatorName, overrideReason } from '../override-options.ts'
import { approve, printPendingApprovals } from './approve.ts'
import { directDatabaseOption, settleOrphan } from './orphans.ts'
import { printForced, printSettlements, printTransaction } from './settle-output.ts'

interface SettleFlags extends CoordinatorFlags, DecidingFlags {
  readonly branch?: BranchId
  readonly commit?: boolean
  readonly abort?: boolean
  readonly acknowledge?: boolean
  readonly reason?: string
  readonly by?: string
  readonly yes?: boolean
  readonly againstDecision?: boolean
  readonly withoutDecision?: boolean
  readonly approve?: string
  readonly alone?: boolean
  readonly limit: number
  readonly database?: readonly string[]
  readonly trustHistory?: true | string
}

/** The flags of `settle` contradict each other, or one is missing. */
export class SettleCallError extends ConcordatError {
  readonly code = 'SETTLE_CALL_INVALID'
}

/** How long to wait for a participant to apply an override. Participants poll every five seconds. */
const PARTICIPANT_MS = 12_000
const POLL_MS = 250

const REASON_STORED_IN = 'in the replicated log'

/** `concordat settle`: shows a transaction, or settles one of its branches manually. */
export function addSettleCommand(program: Command): void {
  addDecidingOptions(addCoordinatorOptions(program.command('settle')))
    .description('show a transaction, or end one of its branches by hand; with --decide-in, end it as decided')
    .argument(
      '[txid]',
      "a txid, or a branch's gid as a database shows it (cdt_…); without it, list what was settled by hand",
    )
    .option('--branch <n>', 'which branch to end', flagValue(branchNumber))
    .addOption(new Option('--commit', 'commit that branch').conflicts(['abort', 'acknowledge']))
    .addOption(new Option('--abort', 'roll that branch back').conflicts(['commit', 'acknowledge']))
    .option(
      '--acknowledge',
      'confirm that you dealt with a branch that did not end as decided; it is no longer reported',
    )
    .option('--reason <text>', 'why; stored in the replicated log')
    .option('--by <name>', 'name of the operator; stored in the replicated log (default: this user at this machine)')
    .option('--yes', 'do not ask for confirmation, for scripts')
    .option('--limit <n>', 'without a transaction: list at most this many, the latest', wholeNumber, 50)
    .option('--against-decision', 'allow a branch to end against the decision on its transaction')
    .option(
      '--without-decision',
      'allow it although the decision is not known; use it only if you know the decision from elsewhere',
    )
    .addOption(
      new Option('--approve <code>', "approve another operator's pending override").conflicts([
        'commit',
        'abort',
        'acknowledge',
      ]),
    )
    .addOption(aloneOption())
    .addOption(directDatabaseOption().conflicts(['acknowledge', 'approve', 'alone']))
    .addOption(trustHistoryOption())
    .action(async (text: string | undefined, flags: SettleFlags) => {
      if (flags.decideIn !== undefined) return await settleWithDecidingDatabase(text, flags)
      if (flags.database !== undefined) return await settleDirectly(text, flags, flags.database)
      if (flags.approve !== undefined) return await approvePending(flags.approve, text, flags)
      if (text === undefined) return await list(flags)
      const target = withBranch(parseTarget(text), flags.branch)
      const action = actionOf(flags)
      if (flags.acknowledge) await acknowledge(target, flags)
      else if (action === undefined) await show(target, flags)
      else await force(target, action, flags)
    })
}

function settleWithDecidingDatabase(text: string | undefined, flags: SettleFlags): Promise<void> {
  const { trustHistory: trusted } = flags
  if (trusted !== undefined && text !== undefined)
    throw new SettleCallError('--trust-history applies to all transactions: leave out the txid')
  if (trusted !== undefined) return trustHistory(flags, trusted === true ? undefined : trusted, meantBy(flags))
  if (text === undefined)
    throw new SettleCallError('this needs a transaction: give its txid or gid. concordat in-doubt lists them')
  return settleTransaction(flags, withBranch(parseTarget(text), flags.branch), actionOf(flags), meantBy(flags))
}

async function settleDirectly(
  text: string | undefined,
  flags: SettleFlags,
  database: readonly string[],
): Promise<void> {
  if (text === undefined)
    throw new SettleCallError(
      'this needs a transaction: give its txid or gid. concordat in-doubt --database URL lists them',
    )
  const target = withBranch(parseTarget(text), flags.branch)
  const action = actionOf(flags)
  const override = action && { branch: branchOf(target), action, mean: meantBy(flags) }
  await settleOrphan({ ...flags, database }, target, override)
}

async function approvePending(code: string, target: string | undefined, flags: SettleFlags): Promise<void> {
  if (target !== undefined) throw new SettleCallError('--approve takes a code and no transaction: leave that out')
  await approve(code, flags, async (txid) => printTransaction(await ask(parseTarget(txid), flags)))
}

async function list(flags: SettleFlags): Promise<void> {
  if (actionOf(flags) !== undefined || flags.acknowledge)
    throw new SettleCallError('this needs a transaction: give its txid or gid')
  const answer = await askWithRetry(flags, { method: 'settle.list', limit: flags.limit })
  if (flags.json) return printJson(answer.settlements)
  const { orders } = await askOnce(flags, { method: 'approvals' })
  printPendingApprovals(orders)
  printSettlements(answer.settlements)
}

async function show(target: Target, flags: SettleFlags): Promise<void> {
  const known = await ask(target, flags)
  report(flags, known, printTransaction)
  if (known.unseen.length > 0) process.exitCode = ExitCode.failed
}

async function force(target: Target, action: Decision, flags: SettleFlags): Promise<void> {
  const { txid } = target
  const branch = branchOf(target)
  const known = await ask(target, flags)
  if (!flags.json) printTransaction(known)
  const mean = meantBy(flags)
  // The leader checks this too; here it avoids asking for confirmation of an override that will be refused.
  const held = known.prepared.find((each) => each.branch === branch)
  const decided = { ...known, txid, decision: held?.isStray ? held.decision : known.decision }
  assertMeant(decided, action, mean)
  const reason = await overrideReason(flags, `${action} branch ${branch}`, REASON_STORED_IN)
  const resource = held?.resource ?? `branch ${branch}`
  await confirmPhrase(confirmationPhrase(action, resource, standingOf(decided, action)), flags.yes === true)
  const override = {
    txid,
    branch,
    action,
    mean,
    by: operatorName(flags),
    reason,
    waitMs: waitMsOf(flags),
    ...aloneOf(flags),
  }
  const accepted = await askWithRetry(flags, { method: 'settle.force', ...override }, { steps: OVERRIDE_STEPS })
  const answer = held?.endedBy === 'participant' ? await awaitParticipant(accepted, target, flags) : accepted
  if (flags.json) printJson({ ...answer, before: known })
  else printForced(answer)
  if (!endedAsRequested(answer)) process.exitCode = ExitCode.failed
}

/** A service or store receives the override only when it next asks for the outcome, or is next scanned. */
async function awaitParticipant(answer: ForceAnswer, target: Target, flags: SettleFlags): Promise<ForceAnswer> {
  let { settlement } = answer
  const { branch } = settlement
  if (!flags.json) printLine('\nWaiting for the participant to apply the override …')
  for (
    const untilMs = performance.now() + PARTICIPANT_MS;
    settlement.found === undefined && performance.now() < untilMs;
  ) {
    await pause(POLL_MS)
    const { settlements } = await ask(target, flags)
    settlement = settlements.findLast((each) => each.branch === branch && each.action !== 'acknowledge') ?? settlement
  }
  return { ...answer, settlement }
}

async function acknowledge({ txid }: Target, flags: SettleFlags): Promise<void> {
  const reason = await overrideReason(flags, 'acknowledge', REASON_STORED_IN)
  const { settlements } = await askWithRetry(flags, {
    method: 'settle.acknowledge',
    txid,
    by: operatorName(flags),
    reason,
  })
  report(flags, settlements, printSettlements)
}

function ask({ txid, cluster }: Target, flags: SettleFlags): Promise<SettleAnswer> {
  return askWithRetry(flags, { method: 'settle', txid, cluster, waitMs: waitMsOf(flags) })
}

function endedAsRequested({ settlement: { action, found } }: ForceAnswer): boolean {
  return found === (action === 'commit' ? 'committed' : 'aborted')
}

function branchOf({ branch }: Target): BranchId {
  if (branch !== undefined) return branch
  throw new SettleCallError('this needs a branch: add --branch N. concordat settle TXID lists the branches')
}

function withBranch(target: Target, branch: BranchId | undefined): Target {
  if (branch === undefined) return target
  if (target.branch === undefined || target.branch === branch) return { ...target, branch }
  throw new SettleCallError(
    `the gid names branch ${target.branch}, but --branch is ${branch}; remove --branch or correct it`,
  )
}

function actionOf({ commit, abort }: SettleFlags): Decision | undefined {
  if (commit) return 'commit'
  return abort ? 'abort' : undefined
}

function meantBy({ againstDecision, withoutDecision }: SettleFlags): Meant {
  if (againstDecision) return 'againstDecision'
  return withoutDecision ? 'withoutDecision' : 'asDecided'
}

function branchNumber(text: string): BranchId {
  return parseBranchNumber(/^\d+$/.test(text) ? Number(text) : Number.NaN)
}
