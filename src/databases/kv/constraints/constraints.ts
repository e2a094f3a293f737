import { describeValue, type KvValue, sameValue, valueText } from './value.ts'

/** A constraint on all keys that begin with `prefix`, after each transaction. */
export type Rule =
  /** Their values are numbers of at least zero. */
  | { readonly kind: 'notBelowZero'; readonly prefix: string }
  /** No two of them have the same value. */
  | { readonly kind: 'unique'; readonly prefix: string }

/** A transaction's change of one key; undefined means a missing key. */
export interface KeyWrite {
  readonly key: string
  readonly before: KvValue | undefined
  readonly after: KvValue | undefined
}

/** The value that a compare-and-set expected, and the one that it found under the lock. */
export interface Expectation {
  readonly key: string
  readonly expected: KvValue | undefined
  readonly found: KvValue | undefined
}

/** Why a branch votes abort. */
export interface Violation {
  readonly reason: 'notBelowZero' | 'compareAndSet' | 'unique'
  readonly key: string
  readonly message: string
}

/** A transaction's changes, to check against the rules. Contains at most one write per key. */
export interface ChangeSet {
  readonly writes: readonly KeyWrite[]
  readonly expectations: readonly Expectation[]
}

/** An entry in the index of a unique rule. */
export interface UniqueEntry {
  readonly prefix: string
  readonly value: KvValue
  readonly key: string
}

/** Looks up which key has a value, in the index of the unique rule for `prefix`. */
export type OwnerOf = (prefix: string, value: KvValue) => string | undefined

/**
 * The first constraint that a transaction would violate if it committed now; undefined if there is none. Only the final
 * state counts, so a transaction may, for example, swap the unique values of two keys.
 *
 * @example
 * const writes = [{ key: 'stock/7', before: 1, after: -1 }]
 * findViolation([{ kind: 'notBelowZero', prefix: 'stock/' }], { writes, expectations: [] }, () => undefined)?.reason
 * // → 'notBelowZero'
 */
export function findViolation(rules: readonly Rule[], proposal: ChangeSet, ownerOf: OwnerOf): Violation | undefined {
  return (
    proposal.expectations.map(unmet).find((violation) => violation !== undefined) ??
    belowZero(rules, proposal.writes) ??
    notUnique(rules, proposal.writes, ownerOf)
  )
}

/** The index changes of the unique rules. An entry can be in both lists: then it moves to another key or stays. */
export function uniqueChanges(
  rules: readonly Rule[],
  writes: readonly KeyWrite[],
): { readonly removed: readonly UniqueEntry[]; readonly added: readonly UniqueEntry[] } {
  const entries = (pick: (write: KeyWrite) => KvValue | undefined): UniqueEntry[] =>
    matching(rules, 'unique', writes).flatMap(([{ prefix }, write]) => {
      const value = pick(write)
      return value === undefined ? [] : [{ prefix, value, key: write.key }]
    })
  return { removed: entries(({ before }) => before), added: entries(({ after }) => after) }
}

function unmet({ key, expected, found }: Expectation): Violation | undefined {
  if (sameValue(expected, found)) return undefined
  const message = `compareAndSet expected ${key} to be ${describeValue(expected)}, but it is ${describeValue(found)}`
  return { reason: 'compareAndSet', key, message }
}

function belowZero(rules: readonly Rule[], writes: readonly KeyWrite[]): Violation | undefined {
  for (const [, { key, after }] of matching(rules, 'notBelowZero', writes)) {
    if (after === undefined || (typeof after === 'number' && after >= 0)) continue
    const message = `${key} would hold ${describeValue(after)}, and must hold a number that is not below zero`
    return { reason: 'notBelowZero', key, message }
  }
  return undefined
}

function notUnique(rules: readonly Rule[], writes: readonly KeyWrite[], ownerOf: OwnerOf): Violation | undefined {
  const written = new Map(writes.map((write) => [write.key, write]))
  const { added } = uniqueChanges(rules, writes)
  const keyOf = new Map<string, string>()
  for (const { prefix, value, key } of added) {
    // Prefixes contain no zero character, so this name is unique.
    const name = `${prefix}\0${valueText(value)}`
    const owner = ownerOf(prefix, value)
    // If this transaction also writes the owner, that write counts: it is in `keyOf`, or gives the value up.
    const other = keyOf.get(name) ?? (owner === undefined || written.has(owner) ? undefined : owner)
    keyOf.set(name, key)
    // Two rules may have the same prefix.
    if (other === undefined || other === key) continue
    const message = `${key} would hold ${describeValue(value)}, which ${other} holds already`
    return { reason: 'unique', key, message }
  }
  return undefined
}

function matching(
  rules: readonly Rule[],
  kind: Rule['kind'],
  writes: readonly KeyWrite[],
): (readonly [Rule, KeyWrite])[] {
  return rules
    .filter((rule) => rule.kind === kind)
    .flatMap((rule) => writes.filter(({ key }) => key.startsWith(rule.prefix)).map((write) => [rule, write] as const))
}
