import type { BranchId } from '../../base/index.ts'
import type { KeyValueBranch, KeyValueStore, KvError } from '../../databases/kv/index.ts'
import type { BranchRecord } from '../../protocol/index.ts'
import { DEFAULTS } from '../defaults.ts'
import type { OnePhaseResult, SessionBranch, WorkingBranch } from './session-branch.ts'

/** How long to wait for the reason of a vote to abort. */
const EXPLAIN_MS = 1_000

/** A branch in a key-value store. The coordinators send it PREPARE and the decision. */
export class StoreBranch implements SessionBranch {
  readonly record: BranchRecord
  readonly opening: Promise<KeyValueBranch>
  hasEnded = false
  readonly #store: KeyValueStore
  /** What the application uses; defined as soon as the branch is open. */
  #session: KeyValueBranch | undefined

  constructor(branch: BranchId, store: KeyValueStore, opening: Promise<KeyValueBranch>) {
    this.record = { branch, kind: 'kv', participant: store.name, vote: undefined, evidence: undefined }
    this.#store = store
    this.opening = opening
    opening.then(
      (session) => {
        this.#session = session
      },
      () => {},
    )
  }

  get isOpening(): boolean {
    return this.#session === undefined
  }

  get isBusy(): boolean {
    return this.#session?.isBusy === true
  }

  get working(): WorkingBranch | undefined {
    const { branch: branchId, participant } = this.record
    const branch = this.#session
    return branch && { branchId, participant, session: '', underWay: branch.underWay, branch }
  }

  objection(): Error | 'running' | undefined {
    return this.#session?.poisonedBy ?? (this.#session === undefined || this.isBusy ? 'running' : undefined)
  }

  seal(): void {
    this.#session?.end('has ended')
  }

  async commitOnePhase(waitMs: number): Promise<OnePhaseResult> {
    const session = await this.opening
    const end = await this.#store.commitOnePhase(session, waitMs)
    if (end.kind !== 'unknown') return end
    const evidence = async () => {
      const outcome = await this.#store.settle(session.txid, DEFAULTS.outcomeTimeoutMs)
      return outcome === 'unknown' ? 'none' : outcome
    }
    return { ...end, evidence }
  }

  async rollBackUnprepared(): Promise<void> {
    const session = await this.opening.catch(() => undefined)
    // A branch that did not open was refused or lost its connection, so the store holds nothing of it.
    this.hasEnded = session === undefined || (await session.abort())
  }

  /** Asks the store why it voted abort; undefined when it does not know. */
  async explain(): Promise<KvError | undefined> {
    const { txid } = await this.opening
    return this.#store.explain(txid, EXPLAIN_MS)
  }
}
