import { setTimeout as pause } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import { type BranchId, ConcordatError, parseBranchId } from '../../../base/index.ts'
import { printLine } from '../../../base/terminal.ts'
import {
  assertMeant,
  confirmationPhrase,
  type ForceAnswer,
  type Meant,
  type SettleAnswer,
} from '../../../coordinator/admin-api/index.ts'
import type { Decision } from '../../../protocol/index.ts'
import { confirmWords } from '../confirmation.ts'
import { addCoordinatorOptions, type CoordinatorFlags } from '../connection-options.ts'
import { ExitCode } from '../exit-code.ts'
import { flagValue, parseTarget, type Target, wholeNumber } from '../flag-values.ts'
import { askOnce, insist, ORDER_STEPS, waitMsOf } from '../leader-requests.ts'
import { printJson, report } from '../output.ts'
import { aloneOf, aloneOption, reasonOf, whoIs } from '../override-options.ts'
import { approve, printWaiting } from './approve.ts'
import { databaseOption, settleOrphan } from './orphans.ts'
import { printForced, printKnown, printSettlements } from './settle-output.ts'

interface SettleFlags extends CoordinatorFlags {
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
}

/** The flags of `settle` contradict each other, or one is missing. */
export class SettleCallError extends ConcordatError {
  readonly code = 'SETTLE_CALL_INVALID'
}

const NONE = { orders: [] }

/** Participants ask every five seconds. */
const PARTICIPANT_MS = 12_000
const POLL_MS = 250

/** Where reasons are stored. */
const PLACE = 'in the replicated log'

/** `concordat settle`: shows a transaction, and ends one of its branches by hand. */
export function addSettleCommand(program: Command): void {
  addCoordinatorOptions(program.command('settle'))
    .description('show a transaction, or end one of its branches by hand')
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
      new Option('--approve <code>', "allow another operator's order that waits for a second person").conflicts([
        'commit',
        'abort',
        'acknowledge',
      ]),
    )
    .addOption(aloneOption())
    .addOption(databaseOption().conflicts(['acknowledge', 'approve', 'alone']))
    .action(async (text: string | undefined, flags: SettleFlags) => {
      if (flags.database !== undefined) return await withoutFleet(text, flags, flags.database)
      if (flags.approve !== undefined) return await allow(flags.approve, text, flags)
      if (text === undefined) return await list(flags)
      const target = withBranch(parseTarget(text), flags.branch)
      const action = actionOf(flags)
      if (flags.acknowledge) await acknowledge(target, flags)
      else if (action === undefined) await show(target, flags)
      else await force(target, action, flags)
    })
}

async function withoutFleet(text: string | undefined, flags: SettleFlags, database: readonly string[]): Promise<void> {
  if (text === undefined)
    throw new SettleCallError(
      'this needs a transaction: give its txid or gid. concordat in-doubt --database URL lists them',
    )
  const target = withBranch(parseTarget(text), flags.branch)
  const action = actionOf(flags)
  const order = action && { branch: branchOf(target), action, mean: meantBy(flags) }
  await settleOrphan({ ...flags, database }, target, order)
}

async function allow(code: string, target: string | undefined, flags: SettleFlags): Promise<void> {
  if (target !== undefined) throw new SettleCallError('--approve takes a code and no transaction: leave that out')
  await approve(code, flags, async (txid) => printKnown(await ask(parseTarget(txid), flags)))
}

async function list(flags: SettleFlags): Promise<void> {
  if (actionOf(flags) !== undefined || flags.acknowledge)
    throw new SettleCallError('this needs a transaction: give its txid or gid')
  const answer = await insist(flags, { method: 'settle.list', limit: flags.limit })
  if (flags.json) return printJson(answer.settlements)
  // An older leader does not know this question, and no order waits there.
  const { orders } = await askOnce(flags, { method: 'approvals' }).catch(() => NONE)
  printWaiting(orders)
  printSettlements(answer.settlements)
}

async function show(target: Target, flags: SettleFlags): Promise<void> {
  const known = await ask(target, flags)
  report(flags, known, printKnown)
  if (known.unseen.length > 0) process.exitCode = ExitCode.failed
}

async function force(target: Target, action: Decision, flags: SettleFlags): Promise<void> {
  const { txid } = target
  const branch = branchOf(target)
  const known = await ask(target, flags)
  if (!flags.json) printKnown(known)
  const mean = meantBy(flags)
  // The leader checks this too; here it avoids asking for a confirmation of an order that will be refused.
  assertMeant({ ...known, txid }, action, mean)
  const reason = await reasonOf(flags, `${action} branch ${branch}`, PLACE)
  const place = known.prepared.find((each) => each.branch === branch)?.resource ?? `branch ${branch}`
  await confirmWords(confirmationPhrase(action, place, known.forcing[action]), flags.yes === true)
  const order = { txid, branch, action, mean, by: whoIs(flags), reason, waitMs: waitMsOf(flags), ...aloneOf(flags) }
  const ordered = await insist(flags, { method: 'settle.force', ...order }, { steps: ORDER_STEPS })
  const isParticipants = known.prepared.some((each) => each.branch === branch && each.endedBy === 'participant')
  const answer = isParticipants ? await whenCarriedOut(ordered, target, flags) : ordered
  if (flags.json) printJson({ ...answer, before: known })
  else printForced(answer)
  if (!isAsOrdered(answer)) process.exitCode = ExitCode.failed
}

/** A service or store gets its order only when it next asks for the outcome, or is next scanned. */
async function whenCarriedOut(answer: ForceAnswer, target: Target, flags: SettleFlags): Promise<ForceAnswer> {
  let { settlement } = answer
  const { branch } = settlement
  if (!flags.json) printLine('\nWaiting for the participant to carry out the order …')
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
  const reason = await reasonOf(flags, 'acknowledge', PLACE)
  const { settlements } = await insist(flags, { method: 'settle.acknowledge', txid, by: whoIs(flags), reason })
  report(flags, settlements, printSettlements)
}

function ask({ txid, cluster }: Target, flags: SettleFlags): Promise<SettleAnswer> {
  return insist(flags, { method: 'settle', txid, cluster, waitMs: waitMsOf(flags) })
}

function isAsOrdered({ settlement: { action, found } }: ForceAnswer): boolean {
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
  return parseBranchId(/^\d+$/.test(text) ? Number(text) : Number.NaN)
}
