import { type Command, InvalidArgumentError } from 'commander'
import { printable, toError } from '../../../base/index.ts'
import { printLine, printLines, printStderr, red, stderrColors } from '../../../base/terminal.ts'
import {
  AdminRefusedError,
  askOwnMembers,
  CoordinatorUnreachableError,
  type LeaderQuestions,
  problemsOf,
} from '../../../coordinator/admin-api/index.ts'
import { parseEndpoint } from '../../../protocol/wire/index.ts'
import { addCoordinatorOptions, askOptions, type CoordinatorFlags } from '../connection-options.ts'
import { ExitCode } from '../exit-code.ts'
import { wholeNumber } from '../flag-values.ts'
import { askOnce, askWithRetry } from '../leader-requests.ts'
import { printTable, report } from '../output.ts'
import { addForceOptions, aloneOf, type ForceFlags, forceOf } from '../override-options.ts'

type Members = LeaderQuestions['members.list']['answer']
type Change =
  | { readonly method: 'members.add'; readonly node: number; readonly address: string }
  | { readonly method: 'members.promote'; readonly node: number; readonly replaces: number | undefined }
  | { readonly method: 'members.demote' | 'members.remove'; readonly node: number }

interface ChangeFlags extends CoordinatorFlags, ForceFlags {
  readonly wait: number
}

/** Without --wait, `promote` gives up on a node that never answers after this time: its address is probably wrong. */
const NO_ANSWER_MS = 15_000

/** `concordat members …`: lists and changes the members of the fleet. */
export function addMembersCommand(program: Command): void {
  const members = program.command('members').description('list, add, promote, demote and remove members')
  addCoordinatorOptions(members.command('list'))
    .description('list the members with role, state and replication lag')
    .action(list)
  addChange(members.command('add'))
    .description('add a node as a learner: it receives the log but has no vote. For a member: change its address')
    .argument('<node=host:port>', "a node id that was never used, and the node's address", toMember)
    .action(({ node, address }: Member, flags: ChangeFlags) => change({ method: 'members.add', node, address }, flags))
  addChange(members.command('promote'))
    .description('make a learner a voter as soon as it has caught up')
    .argument('<node>', 'its node id', wholeNumber)
    .option('--replacing <node>', 'a voter to remove in the same step', wholeNumber)
    .action(async (node: number, flags: ChangeFlags & { readonly replacing?: number }, command: Command) => {
      const question = { method: 'members.promote', node, replaces: flags.replacing } as const
      const hasExplicitWait = command.getOptionValueSource('wait') !== 'default'
      await change(question, flags, hasExplicitWait ? Number.POSITIVE_INFINITY : NO_ANSWER_MS)
    })
  addChange(members.command('demote'))
    .description('make a voter a learner')
    .argument('<node>', 'its node id', wholeNumber)
    .action((node: number, flags: ChangeFlags) => change({ method: 'members.demote', node }, flags))
  addChange(members.command('remove'))
    .description('remove a member for good: its node id can never be used again')
    .argument('<node>', 'its node id', wholeNumber)
    .action((node: number, flags: ChangeFlags) => change({ method: 'members.remove', node }, flags))
}

function addChange(command: Command): Command {
  return addForceOptions(addCoordinatorOptions(command)).option(
    '--wait <seconds>',
    'how long to wait until a learner has caught up, or another change is finished',
    wholeNumber,
    3_600,
  )
}

async function list(flags: CoordinatorFlags): Promise<void> {
  try {
    report(flags, await askWithRetry(flags, { method: 'members.list' }), print)
  } catch (error) {
    if (!(error instanceof CoordinatorUnreachableError)) throw error
    const newest = await newestView(flags)
    // No coordinator answered at all.
    if (newest === undefined) throw error
    process.exitCode = ExitCode.failed
    printStderr(red('No leader answers, so this is the newest list that a coordinator has. It may be out of date.'))
    report(flags, newest, print)
  }
}

/** The newest list of members among the coordinators that answer. */
async function newestView(flags: CoordinatorFlags): Promise<Members | undefined> {
  const options = askOptions(flags)
  const views = await Promise.all(
    flags.coordinators.map((address) => askOwnMembers(address, options).catch(() => undefined)),
  )
  return views.reduce((best, view) => ((view?.version ?? -1) > (best?.version ?? -1) ? view : best), undefined)
}

async function change(question: Change, flags: ChangeFlags, noAnswerMs = Number.POSITIVE_INFINITY): Promise<void> {
  const request = { ...question, force: await forceOf(flags), ...aloneOf(flags) }
  const begin = performance.now()
  const found = await askWithRetry(flags, request, {
    refusedMs: flags.wait * 1_000,
    onRefused: (refusal) => {
      if (refusal.refusal === 'MEMBERS_NO_ANSWER' && performance.now() - begin > noAnswerMs) throw refusal
      return printProgress(question, refusal, flags)
    },
  }).catch(async (error: unknown) => {
    // The change was already made, for example because the answer to a first request got lost.
    if (!(error instanceof AdminRefusedError && error.refusal === 'MEMBERS_UNCHANGED')) throw error
    return await askOnce(flags, { method: 'members.list' })
  })
  report(flags, found, print)
}

/** Overwrites one line on stderr; prints nothing into a pipe. */
async function printProgress(
  { method, node }: Change,
  { refusal }: AdminRefusedError,
  flags: ChangeFlags,
): Promise<void> {
  if (!process.stderr.isTTY) return
  const waits = `node ${node}: ${await reasonToWait(refusal, node, flags)}`
  const safe = method === 'members.promote' ? '; Ctrl-C stops waiting and leaves it a learner' : ''
  process.stderr.write(`\r\u001b[K${stderrColors.dim(printable(waits + safe))}`)
}

async function reasonToWait(refusal: string, node: number, flags: ChangeFlags): Promise<string> {
  if (refusal === 'MEMBERS_NO_ANSWER') return 'does not answer at its address'
  if (refusal === 'MEMBERS_NOT_READY') return 'waiting for the new leader'
  return refusal === 'MEMBERS_NOT_CAUGHT_UP' ? await lagOf(node, flags) : 'waiting for another change to finish'
}

async function lagOf(node: number, flags: ChangeFlags): Promise<string> {
  try {
    const { members } = await askOnce(flags, { method: 'members.list' })
    const lag = members.find(({ nodeId }) => nodeId === node)?.lag
    return lag === undefined ? 'lag not known yet' : `${lag} entries behind`
  } catch (error) {
    return toError(error).message.split('\n')[0] ?? ''
  }
}

function print({ members, retired, leader, joint, forcedBecause, version, log }: Members): void {
  if (process.stderr.isTTY) process.stderr.write('\r\u001b[K')
  printTable(
    ['NODE', 'ROLE', 'ADDRESS', 'STATE', 'MATCH', 'LAG'],
    members.map((member) => [
      String(member.nodeId),
      roleOf(member, leader, log),
      member.address ?? '?',
      stateOf(member),
      member.matchIndex === undefined ? '-' : String(member.matchIndex),
      member.lag === undefined ? '-' : String(member.lag),
    ]),
  )
  for (const member of members) printProblems(member)
  if (joint)
    printLine(
      '\nA change of members is in progress: until it is done, decisions need a majority of the old and of the new voters.',
    )
  if (retired.length > 0) printLine(`\nRemoved nodes, whose ids can't be used again: ${retired.join(', ')}`)
  if (forcedBecause !== undefined) printLine(`\nThe last change (entry ${version}) was forced: ${forcedBecause}`)
}

function roleOf({ nodeId, role }: Members['members'][number], leader: number | undefined, log: Members['log']): string {
  // With a log in etcd no coordinator votes, so there are no other roles.
  if (log === 'etcd') return nodeId === leader ? 'leader' : 'follower'
  return nodeId === leader ? `${role}, leader` : role
}

/** Why a member should not lead and how to fix it, or why the coordinator that answered can't connect to it. */
function printProblems(member: Members['members'][number]): void {
  const { nodeId, failure } = member
  const problems = problemsOf(member)
  for (const { message, advice } of problems) printLines([red(`\nNode ${nodeId} ${message}.`), `  ${advice}`])
  if (problems.length === 0 && failure !== undefined) printLine(red(`\nNode ${nodeId} does not answer: ${failure}`))
}

function stateOf(member: Members['members'][number]): string {
  const { alive, connected, doubtful, rebuilding } = member
  const problems = problemsOf(member)
  if (doubtful === true || rebuilding) return rebuilding ? 'rebuilding' : 'lost part of its log'
  if (problems.length > 0) return problems.map(({ state }) => state).join(', ')
  if (alive === undefined) return connected ? 'connected' : 'not connected'
  return alive ? 'alive' : 'no answer'
}

interface Member {
  readonly node: number
  readonly address: string
}

function toMember(text: string): Member {
  const [id = '', address = ''] = text.split('=')
  try {
    parseEndpoint(address)
  } catch (error) {
    throw new InvalidArgumentError(`Expected node=host:port, for example 4=10.0.0.4:7400. ${toError(error).message}`)
  }
  return { node: wholeNumber(id), address }
}
