import { decodeCommands } from '../../../src/coordinator/ledger/index.ts'
import { EntryKind } from '../../../src/protocol/raft-messages.ts'
import type { Claim } from '../../../src/protocol/transaction.ts'
import type { SimFleet } from '../fleet/fleet.ts'
import type { SimNode } from '../fleet/node.ts'
import type { LogChecks, LogHistory } from '../oracle/index.ts'

export interface SimLogParts {
  readonly fleet: SimFleet
  readonly history: LogHistory
  /** Equal for a log and its raw copies, which have the same log id. */
  readonly family: number
  /** The last entry that `history` contains already. */
  readonly copiedIndex: number
}

/** One log of a run with several: a fleet, whose committed records it passes to the oracle. */
export class SimLog {
  readonly fleet: SimFleet
  readonly history: LogHistory
  readonly family: number
  /** The claims that were sent to this log and recorded, without those that it inherited. */
  readonly claims: Claim[] = []

  constructor({ fleet, history, family, copiedIndex }: SimLogParts, checks: LogChecks) {
    this.fleet = fleet
    this.history = history
    this.family = family
    checks.add(history)
    fleet.raftChecks.onCommitted = ({ kind, index, data }) => {
      if (kind !== EntryKind.command || index <= copiedIndex) return
      for (const record of decodeCommands(data)) {
        if (record.kind === 'claim') this.claims.push(record)
        checks.append(history, record)
      }
    }
  }

  /** The leader, if it has applied every committed entry. */
  get currentLeader(): SimNode | undefined {
    const { leader, raftChecks } = this.fleet
    return leader?.server?.replica.appliedIndex === raftChecks.committedIndex ? leader : undefined
  }

  /** Whether the directory of every node contains all committed entries, and no others. */
  get isAtRest(): boolean {
    const { nodes, raftChecks } = this.fleet
    return nodes.every(({ server }) => {
      if (server === undefined) return false
      const { lastIndex, durableIndex } = server.replica.status().raft
      return [lastIndex, durableIndex, server.replica.appliedIndex].every((at) => at === raftChecks.committedIndex)
    })
  }
}
