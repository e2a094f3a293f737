import { isJoint, type RaftEffect } from '../../../src/consensus/raft/index.ts'
import type { RaftMessage } from '../../../src/protocol/raft-messages.ts'
import type { CheckWorld } from './check-world.ts'

/** Notes which of Raft's rare branches were reached, from the effects and messages of the cores. */
export class RaftMarks {
  readonly #world: Pick<CheckWorld, 'mark'>
  /** The snapshots sent so far, by sender, receiver and term. */
  readonly #sentFrom = new Set<string>()
  #joint = false

  constructor(world: Pick<CheckWorld, 'mark'>) {
    this.#world = world
  }

  look(effect: RaftEffect): void {
    switch (effect.kind) {
      case 'load':
        return this.#world.mark('entries read back from disk')
      case 'readRefused':
        return this.#world.mark('read refused')
      case 'proposalRefused':
        return this.#world.mark(`proposal refused: ${effect.reason}`)
      case 'transferFailed':
        return this.#world.mark(`transfer failed: ${effect.reason}`)
      case 'installSnapshot':
        return this.#world.mark('snapshot installed')
      case 'forgetDoubt':
        return this.#world.mark('doubtful node rebuilt')
      case 'configurationRefused':
        return this.#world.mark(`change refused: ${effect.reason}`)
      case 'configurationChanged': {
        const isJointNow = isJoint(effect.configuration)
        if (this.#joint && !isJointNow) this.#world.mark('joint change left')
        this.#joint = isJointNow
        return
      }
      default:
        return
    }
  }

  sent(message: RaftMessage): void {
    switch (message.kind) {
      case 'requestVoteResponse':
        if (!message.voteGranted) this.#world.mark(message.preVote ? 'pre-vote refused' : 'vote refused')
        return
      case 'appendEntriesResponse':
        if (!message.success) this.#world.mark('entries refused: they do not fit')
        return
      case 'timeoutNow':
        return this.#world.mark('told to campaign at once')
      case 'rest':
        return this.#world.mark('leader rests')
      case 'readIndexResponse':
        return this.#world.mark(message.granted ? 'read forwarded' : 'forwarded read refused')
      case 'installSnapshot':
        // An empty first chunk asks how much the receiver already has. A sender whose first data starts later resumes a
        // transfer.
        if (message.data.length > 0 && message.offset > 0 && !this.#sentFrom.has(keyOf(message)))
          this.#world.mark('snapshot transfer resumed')
        if (message.data.length > 0) this.#sentFrom.add(keyOf(message))
        return
      default:
        return
    }
  }
}

function keyOf({ from, to, term, snapshotId }: Extract<RaftMessage, { kind: 'installSnapshot' }>): string {
  return `${from}>${to}@${term}:${snapshotId}`
}
