import { packed } from '../../../base/index.ts'
import type { Rule, Violation } from '../constraints/index.ts'
import { findViolation, uniqueChanges } from '../constraints/index.ts'
import type { KvBranch } from './branch.ts'
import type { Data } from './committed-data.ts'
import { uniqueKey } from './keys.ts'
import type { KeyChange, KvRefusalReason } from './records.ts'

/** The vote of a branch, with its effects or the reason. */
export type Judgement =
  | { readonly kind: 'commit'; readonly effects: readonly KeyChange[] }
  | { readonly kind: 'readOnly' }
  | { readonly kind: 'abort'; readonly reason: KvRefusalReason; readonly why: string | undefined }

/** Checks a branch against the rules. It must still have all its locks. */
export function judge(branch: KvBranch, rules: readonly Rule[], data: Data): Judgement {
  if (branch.poisonedBy !== undefined) return { kind: 'abort', reason: 'poisoned', why: branch.poisonedBy.message }
  if (branch.isBusy) return { kind: 'abort', reason: 'busy', why: undefined }
  const proposal = branch.proposal()
  const violation: Violation | undefined = findViolation(rules, proposal, (prefix, value) =>
    data.get(uniqueKey(prefix, value))?.toString('utf8'),
  )
  if (violation !== undefined) return { kind: 'abort', reason: violation.reason, why: violation.message }
  if (proposal.writes.length === 0) return { kind: 'readOnly' }
  const effects = new Map<string, Buffer | undefined>(branch.writes())
  // Index entries are written like other keys, so they are also recovered after a crash.
  const { removed, added } = uniqueChanges(rules, proposal.writes)
  for (const { prefix, value } of removed) effects.set(uniqueKey(prefix, value), undefined)
  for (const { prefix, value, key } of added) effects.set(uniqueKey(prefix, value), Buffer.from(key, 'utf8'))
  return { kind: 'commit', effects: withOwnMemory(effects) }
}

/** Copies the values out of Node's shared buffer pool, because they stay in memory until the next checkpoint. */
function withOwnMemory(effects: ReadonlyMap<string, Buffer | undefined>): readonly KeyChange[] {
  const values = packed([...effects.values()].filter((value) => value !== undefined))
  let at = 0
  return [...effects].map(([key, value]) => ({ key, value: value === undefined ? undefined : values[at++] }))
}
