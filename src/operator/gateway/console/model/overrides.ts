import type { Settlement, TransactionView } from '../../../../protocol/index.ts'
import { displayName } from './sequence.ts'

/** What the log knows of a transaction. It forgets the branches of a finished one. */
type Logged = Pick<TransactionView, 'outcome' | 'branches' | 'heuristics'> | null | undefined

const FOUND = { committed: 'was committed', aborted: 'was rolled back', none: 'ended in an unknown way' } as const
const STANDINGS: Readonly<Record<string, string>> = {
  against: ' against the decision',
  undecided: ' without the decision',
}

export function needsAttention({ action, standing, acknowledged }: Settlement): boolean {
  return action !== 'acknowledge' && standing !== 'asDecided' && !acknowledged
}

/** `Branch 0 in flights was committed against the decision` */
export function describeOverride(override: Settlement, transaction?: Logged): string {
  const { branch, action, found, standing = '', evidence } = override
  // The evidence is JSON that may be truncated.
  const name = nameOf(branch, transaction, /"resource":"([^"\\]+)","ageMs"/.exec(evidence)?.[1])
  if (action === 'acknowledge') return `Acknowledged that b${name.slice(1)} ${FOUND[found ?? 'none']}`
  if (found !== undefined) return `${name} ${FOUND[found]}${STANDINGS[standing] ?? ''}`
  return `${name} was ordered to ${action === 'commit' ? 'commit' : 'roll back'}, and the result is not known`
}

/** One sentence for each branch of a transaction that an operator must check and acknowledge. */
export function describeAttention(transaction: Logged, overrides: readonly Settlement[]): readonly string[] {
  const open = overrides.filter(needsAttention)
  // An override against the decision is a heuristic outcome too.
  const others = (transaction?.heuristics ?? []).filter(({ branch }) => !open.some((each) => each.branch === branch))
  const kind = transaction?.outcome?.kind
  const decision = kind === undefined ? '' : ` The decision was to ${kind === 'committed' ? 'commit' : 'abort'}.`
  return [
    ...open.map((each) => `${describeOverride(each, transaction)}. Overridden by ${each.by}.`),
    ...others.map(({ branch, found }) => `${nameOf(branch, transaction)} ${FOUND[found]}.${decision}`),
  ]
}

function nameOf(branch: number, transaction: Logged, resource?: string): string {
  const where = transaction?.branches.find((each) => each.branch === branch)?.participant ?? resource
  return where === undefined ? `Branch ${branch}` : `Branch ${branch} in ${displayName(where)}`
}
