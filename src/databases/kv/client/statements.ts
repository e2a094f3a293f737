import type { KvValue } from '../constraints/index.ts'
import type { ScanOptions, ScanResult } from '../engine/branch.ts'
import { KvInvalidError } from '../engine/errors.ts'
import { checkScanLimit, dataKey, dataSpan } from '../engine/keys.ts'
import { encodeKvValue } from '../engine/values.ts'
import type { KvAnswer, KvStatement } from '../wire/index.ts'
import { VALUE_BYTES_MAX } from '../wire/index.ts'

/**
 * Checks a statement before it is sent, because an error at the participant would roll back the branch.
 * @throws KvInvalidError
 */
export function checkedStatement(statement: KvStatement): KvStatement {
  if (statement.kind === 'scan') {
    dataSpan(statement)
    if (statement.limit !== undefined) checkScanLimit(statement.limit)
    return statement
  }
  dataKey(statement.key)
  if (statement.kind === 'add' && !Number.isFinite(statement.amount)) {
    throw new KvInvalidError(`the amount is ${statement.amount}, so nothing was changed; use a finite number`)
  }
  if (statement.kind === 'put') checkValue(statement.value)
  if (statement.kind === 'compareAndSet') {
    for (const value of [statement.expected, statement.value]) if (value !== undefined) checkValue(value)
  }
  return statement
}

export function scanStatement({ from, to, prefix, limit }: Omit<ScanOptions, 'bytes'>): KvStatement {
  return { kind: 'scan', from, to, prefix, limit }
}

/** Extracts a statement's result from an answer. */
export const statementResult = {
  value: (answer: KvAnswer): KvValue | undefined => (answer.kind === 'value' ? answer.value : undefined),
  flag: (answer: KvAnswer): boolean => answer.kind === 'flag' && answer.flag,
  page: (answer: KvAnswer): ScanResult =>
    answer.kind === 'page' ? { entries: answer.entries, next: answer.next } : { entries: [], next: undefined },
}

function checkValue(value: KvValue): void {
  const { length } = encodeKvValue(value)
  if (length <= VALUE_BYTES_MAX) return
  throw new KvInvalidError(
    `the value has ${length} bytes, but the limit is ${VALUE_BYTES_MAX}. Nothing was changed. Split it over several keys`,
  )
}
