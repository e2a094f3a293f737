import type { InDoubtAnswer, InDoubtBranch, InDoubtResource } from '../../../../coordinator/admin-api/index.ts'
import { type Finding, SHOW_BRANCHES, wholeSeconds } from './finding.ts'
import { pluralize } from './format.ts'
import { obstacleOf } from './obstacle.ts'
import { waitingFor } from './rows.ts'

/** Younger branches are normal under load. */
const OLD_MS = 5_000
/** As in the alerts for Prometheus. */
const VERY_OLD_MS = 60_000
const SLOTS_SHARE = 0.8

/** The findings about databases and services, and their branches in doubt. */
export function branchFindings(
  { branches, resources }: Pick<InDoubtAnswer, 'branches' | 'resources'>,
  atMs: number,
): readonly Finding[] {
  const old = branches.filter(({ ageMs }) => ageMs >= OLD_MS)
  const names = [...new Set(old.map(({ resource }) => resource))]
  const inDoubt = names.map((name) => {
    const place = resources.find((each) => each.name === name)
    return doubtIn(
      name,
      place,
      old.filter(({ resource }) => resource === name),
      atMs,
    )
  })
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
  place: InDoubtResource | undefined,
  branches: readonly InDoubtBranch[],
  atMs: number,
): Finding {
  const obstacle = obstacleOf(place)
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
