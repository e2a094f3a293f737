import type { Rule } from '../constraints/index.ts'
import type { LockMode, LockSize, Span } from '../locks/index.ts'
import type { Data } from './committed-data.ts'

/** The participant's side of a branch. */
export interface BranchHost {
  readonly data: Data
  readonly rules: readonly Rule[]
  readonly branchBytesMax: number
  lock(span: Span, mode: LockMode): Promise<void>
  /** The size of the branch's locks. */
  lockSize(): LockSize
  /** Reports the new total size of the branch's writes. */
  wrote(bytes: number): void
  /** Makes the branch abort-only after an error, and releases its locks at once. */
  poison(error: Error): void
}
