import type { Gid } from '../../base/index.ts'
import { BranchEscapedError, INCOMPLETE_ROLLBACK } from '../../databases/sql/index.ts'
import type { CallReport, ReportedEscape } from '../../protocol/index.ts'

/**
 * P10: the escapes that called services have reported. A service rolls a successful call back only after its response, so it reports in
 * advance what that rollback would leave. Such an escape becomes a fact when it is certain that the call will not commit.
 */
export class ServiceEscapes {
  readonly #actual = new Map<Gid, BranchEscapedError>()
  readonly #onAbort = new Map<Gid, ReportedEscape & { readonly call: number }>()
  /** Whether no call will commit, not even one whose report is still to come. */
  #isRolledBack = false

  get actual(): readonly BranchEscapedError[] {
    return [...this.#actual.values()]
  }

  get onAbort(): readonly ReportedEscape[] {
    return [...this.#onAbort.values()]
  }

  /** @returns the error of an escape that is a fact already */
  add({ call }: CallReport, reported: ReportedEscape): BranchEscapedError | undefined {
    if (!reported.isOnAbort || this.#isRolledBack) return this.addActual(reported)
    this.#onAbort.set(reported.gid, { ...reported, call })
    return undefined
  }

  /** Notes that this call, or every call, will not commit. @returns the first escape that follows from that */
  rollBack(call?: number): BranchEscapedError | undefined {
    this.#isRolledBack ||= call === undefined
    const affected = [...this.#onAbort.values()].filter((each) => call === undefined || each.call === call)
    return affected.map((each) => this.addActual(each))[0]
  }

  addActual({ gid, resource, isOnAbort }: ReportedEscape): BranchEscapedError {
    const error = new BranchEscapedError(gid, { resource, ...(isOnAbort && { advice: INCOMPLETE_ROLLBACK }) })
    this.#onAbort.delete(gid)
    this.#actual.set(gid, error)
    return error
  }
}
