import { toError } from '../../base/index.ts'
import type { Decision, Vote } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd } from '../endpoint/local-participant.ts'
import {
  type BranchState,
  type BranchTimeouts,
  type Journal,
  type JournalEntry,
  JournalOverError,
  type RecordedVote,
} from './journal.ts'
import type { WalJournal } from './wal-journal.ts'

/**
 * A journal in an instance's own directory. It can't write in one transaction with the handlers, so the order matters:
 * `joined` is written before the work, votes and ends after their handlers. A crash in between repeats the handler.
 */
export class LocalJournal implements Journal<undefined> {
  readonly isShared = false
  readonly #log: WalJournal

  constructor(log: WalJournal) {
    this.#log = log
  }

  get found(): readonly JournalEntry[] {
    return this.#log.found
  }

  get spaceLow(): boolean {
    return this.#log.spaceLow
  }

  join(key: BranchKey): Promise<void> {
    return this.#append(key, 'joined')
  }

  async work<T>(_key: BranchKey, _timeouts: BranchTimeouts, work: (sql: undefined) => Promise<T> | T): Promise<T> {
    return work(undefined)
  }

  refuse(key: BranchKey): Promise<void> {
    return this.#append(key, 'refused')
  }

  async vote(
    key: BranchKey,
    _limitMs: number,
    ask: (sql: undefined) => Promise<Vote>,
    isWanted: () => boolean,
  ): Promise<RecordedVote | undefined> {
    const vote = await ask(undefined)
    if (!isWanted()) return undefined
    await this.#append(key, STATE_OF[vote])
    return { vote, end: vote === 'readOnly' ? 'readOnly' : undefined }
  }

  async end(key: BranchKey, _decision: Decision, carryOut: (sql: undefined) => Promise<BranchEnd>): Promise<BranchEnd> {
    const end = await carryOut(undefined)
    await this.#append(key, end)
    return end
  }

  close(): Promise<void> {
    return this.#log.close()
  }

  async #append({ txid, branch }: BranchKey, state: BranchState): Promise<void> {
    try {
      await this.#log.append({ txid, branch, state })
    } catch (thrown) {
      throw new JournalOverError(
        'the journal is closed or has failed, so this instance can’t vote any more; restart the process',
        { cause: toError(thrown) },
      )
    }
  }
}

const STATE_OF = { readOnly: 'readOnly', commit: 'prepared', abort: 'refused' } as const satisfies Record<
  Vote,
  BranchState
>
