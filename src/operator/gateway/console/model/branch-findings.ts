import { isExecution, listSome } from '../../../../base/index.ts'
import type { InDoubtAnswer, InDoubtBranch, InDoubtResource } from '../../../../coordinator/admin-api/index.ts'
import { type Finding, SHOW_BRANCHES, wholeSeconds } from './finding.ts'
import { formatList, pluralize } from './format.ts'
import { obstacleOf } from './obstacle.ts'
import { waitingFor } from './rows.ts'

/** Younger branches are normal under load. */
const OLD_MS = 5_000
/** As in the alerts for Prometheus. */
const VERY_OLD_MS = 60_000
const SLOTS_SHARE = 0.8
const NAMED_MAX = 5

/** The findings about databases and services, and their branches in doubt. */
export function branchFindings(
  { branches, resources }: Pick<InDoubtAnswer, 'branches' | 'resources'>,
  atMs: number,
): readonly Finding[] {
  // A joined call's branch is prepared while its caller runs. That matters only if it blocks others.
  const isRunning = (each: InDoubtBranch): boolean =>
    isExecution(each.branch) && each.decision.kind === 'preparing' && each.sessionCount === 0
  const old = branches.filter((each) => each.ageMs >= OLD_MS && !isRunning(each))
  const each = [...new Set(old.map(({ resource }) => resource))].map((name) => ({
    name,
    obstacle: obstacleOf(resources.find((place) => place.name === name)),
    held: old.filter(({ resource }) => resource === name),
  }))
  // One late transaction has a branch in many places. Those with nothing else to say share a finding, and
  // orphans have their own.
  const plain = each.filter(({ obstacle, held }) => obstacle === undefined && waitingFor(held) === 0)
  const late = plain.flatMap(({ held }) => held).filter(({ orphan }) => !orphan)
  const names = [...new Set(late.map(({ resource }) => resource))]
  const shared = {
    name: names.length > NAMED_MAX ? listSome(names) : formatList(names),
    obstacle: undefined,
    held: late,
  }
  const inDoubt = [...each.filter((one) => !plain.includes(one)), shared]
    .filter(({ held }) => held.length > 0)
    .map(({ name, obstacle, held }) => doubtIn(name, obstacle, held, atMs))
  return [...orphans(old), ...inDoubt, ...resources.flatMap(troubleIn)]
}

function orphans(old: readonly InDoubtBranch[]): readonly Finding[] {
  const { length } = old.filter(({ orphan }) => orphan)
  if (length === 0) return []
  const text = `${pluralize(length, 'orphaned branch')}: no coordinator here can decide ${length === 1 ? 'it' : 'them'}.`
  const manual = { text: 'Orphaned branches', path: 'operating/incidents.md#orphaned-branches' }
  return [{ level: 'bad', text, link: SHOW_BRANCHES, manual }]
}

function doubtIn(
  name: string,
  obstacle: ReturnType<typeof obstacleOf>,
  branches: readonly InDoubtBranch[],
  atMs: number,
): Finding {
  const oldestMs = Math.max(...branches.map(({ ageMs }) => ageMs))
  const waiting = waitingFor(branches)
  const blocked = waiting === 0 ? '' : `, blocking ${pluralize(waiting, 'session')}`
  return {
    level: waiting > 0 || oldestMs >= VERY_OLD_MS ? 'bad' : 'warn',
    text: `${name}: ${pluralize(branches.length, 'branch')} in doubt${blocked}.`,
    sinceMs: wholeSeconds(atMs - oldestMs),
    advice: obstacle && `Cause: ${obstacle.reason}`,
    link: SHOW_BRANCHES,
    quotes: obstacle && name,
  }
}

function troubleIn({ name, error, resolverError, slots }: InDoubtResource): readonly Finding[] {
  if (error !== undefined) return [unreadFinding({ name, error })]
  if (resolverError !== undefined)
    return [{ level: 'warn', text: `Recovery fails in ${name}.`, advice: `Cause: ${resolverError}`, quotes: name }]
  if (slots === undefined || slots.used <= SLOTS_SHARE * slots.max) return []
  const text = `${name} has ${slots.max - slots.used} of ${slots.max} slots for prepared transactions left.`
  return [{ level: 'warn', text, advice: 'Raise max_prepared_transactions.' }]
}

export function unreadFinding({ name, error }: { readonly name: string; readonly error: string }): Finding {
  return { level: 'warn', text: `${name} can’t be read.`, advice: `Cause: ${error}`, quotes: name }
}
