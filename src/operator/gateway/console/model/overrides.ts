import type { Settlement, TransactionView } from '../../../../protocol/index.ts'
import { formatList } from './format.ts'
import { displayName } from './sequence.ts'

/** What the log knows of a transaction. It forgets the branches of a finished one. */
type Logged = Pick<TransactionView, 'outcome' | 'branches' | 'heuristics'> | null | undefined

/** The participants of a transaction's branches, as far as they are known. */
type Names = ReadonlyMap<number, string>

const FOUND = { committed: 'was committed', aborted: 'was rolled back', none: 'ended in an unknown way' } as const
const STANDINGS: Readonly<Record<string, string>> = {
  against: ' against the decision',
  undecided: ' without the decision',
}

export function needsAttention({ action, standing, acknowledged }: Settlement): boolean {
  return action !== 'acknowledge' && standing !== 'asDecided' && !acknowledged
}

/** An acknowledgement records no participant, so names come from the transaction's overrides and its known branches. */
export function namesOf(
  overrides: readonly Settlement[],
  branches: readonly { readonly branch: number; readonly participant: string }[] = [],
): Names {
  const names = new Map<number, string>()
  for (const { branch, evidence } of overrides) {
    // The evidence is JSON that may be truncated.
    for (const [, sibling, name] of evidence.matchAll(/"branch":(\d+),"kind":"\w+","participant":"([^"\\]+)"/g))
      names.set(Number(sibling), displayName(name!))
    const resource = /"resource":"([^"\\]+)","ageMs"/.exec(evidence)?.[1]
    if (resource !== undefined) names.set(branch, displayName(resource))
  }
  for (const { branch, participant } of branches) names.set(branch, displayName(participant))
  return names
}

/** `Branch 0 in flights was committed against the decision` */
export function describeOverride({ branch, action, found, standing }: Settlement, names: Names): string {
  const name = nameOf(branch, names)
  if (action === 'acknowledge') return `Acknowledged that b${name.slice(1)} ${FOUND[found ?? 'none']}`
  if (found !== undefined) return `${name} ${FOUND[found]}${STANDINGS[standing ?? ''] ?? ''}`
  return `${name} was ordered to ${action === 'commit' ? 'commit' : 'roll back'}, and the result is not known`
}

/** One sentence for each branch of a transaction that an operator must check and acknowledge. */
export function describeAttention(
  transaction: Logged,
  overrides: readonly Settlement[],
  names: Names = namesOf(overrides, transaction?.branches),
): readonly string[] {
  const open = overrides.filter(needsAttention)
  // An override against the decision is a heuristic outcome too.
  const others = (transaction?.heuristics ?? []).filter(({ branch }) => !open.some((each) => each.branch === branch))
  const kind = transaction?.outcome?.kind
  const decision = kind === undefined ? '' : ` The decision was to ${kind === 'committed' ? 'commit' : 'abort'}.`
  return [
    ...open.map((each) => `${describeOverride(each, names)}. Overridden by ${each.by}.`),
    ...others.map(({ branch, found }) => `${nameOf(branch, names)} ${FOUND[found]}.${decision}`),
  ]
}

/** `a branch in hotels ended against the decision`; undefined unless an operator has acknowledged a heuristic outcome. */
export function describeAcknowledged(overrides: readonly Settlement[], names: Names): string | undefined {
  const acknowledgements = overrides.filter(({ action }) => action === 'acknowledge')
  const branchesWith = (standing: Settlement['standing']): readonly number[] => [
    ...new Set(acknowledgements.filter((each) => standingOf(each, overrides) === standing).map(({ branch }) => branch)),
  ]
  const against = branchesWith('against')
  const branches = against.length > 0 ? against : branchesWith('unclear')
  if (branches.length === 0) return undefined
  const places = branches.flatMap((branch) => names.get(branch) ?? [])
  const where = places.length === branches.length ? ` in ${formatList([...new Set(places)])}` : ''
  const how = against.length > 0 ? 'against the decision' : 'in an unknown way'
  return `${branches.length === 1 ? 'a branch' : `${branches.length} branches`}${where} ended ${how}`
}

/** An acknowledgement concerns either an override, whose result may arrive later, or what the coordinators found. */
function standingOf({ branch, found }: Settlement, overrides: readonly Settlement[]): Settlement['standing'] {
  const override = overrides.findLast((each) => each.branch === branch && each.action !== 'acknowledge')
  if (override?.found !== undefined && (found === 'none' || found === override.found)) return override.standing
  return found === 'none' ? 'unclear' : 'against'
}

function nameOf(branch: number, names: Names): string {
  return names.has(branch) ? `Branch ${branch} in ${names.get(branch)}` : `Branch ${branch}`
}
