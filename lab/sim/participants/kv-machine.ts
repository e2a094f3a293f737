import type { ClusterId } from '../../../src/base/index.ts'
import type { Rule } from '../../../src/databases/kv/index.ts'
import { keyValueParticipant } from '../../../src/participant/index.ts'
import type { Disk } from '../../../src/wal/index.ts'
import { DiskStore } from '../../fakes/disk-store.ts'
import type { Process } from '../kernel/process.ts'
import type { SimWorld } from '../kernel/world.ts'
import { DurableVotes } from './durable-votes.ts'
import { ParticipantMachine, type RunningProgram } from './machine.ts'
import { tappedNetwork } from './tapped-network.ts'

/** The options of a simulated key-value store. */
export interface KvMachineOptions {
  readonly name: string
  readonly host: string
  readonly clusterId: ClusterId
  readonly lockTimeoutMs: number
  readonly checkpointBytes: number
  readonly segmentBytesMax: number
  readonly keepMs?: number
  readonly rules?: readonly Rule[]
  /** The coordinators' addresses, as in the store's configuration when it starts. */
  readonly coordinators: () => readonly string[]
  /** Called after the store has voted to commit. */
  readonly onVote: (machine: ParticipantMachine) => void
}

const PORT = 7500
const DATA = '/kv'
/**
 * The types of log records that contain a vote to commit: `prepared`, `inDoubt`, `committed` (databases/kv/engine/records.ts).
 */
const VOTES = [2, 3, 4]

/** A machine with the production key-value store, like `concordat participant kv`. */
export class KvMachine extends ParticipantMachine {
  readonly address: string

  constructor(world: SimWorld, options: KvMachineOptions) {
    const { name, host } = options
    super(world, name, host, (process, disk) => open(world, votes, options, process, disk))
    this.address = `${host}:${PORT}`
    const votes = new DurableVotes(world, this.disk, `${DATA}/log`, VOTES, () => options.onVote(this))
  }
}

async function open(
  world: SimWorld,
  votes: DurableVotes,
  options: KvMachineOptions,
  process: Process,
  disk: Disk,
): Promise<RunningProgram> {
  const { name, host, clusterId, lockTimeoutMs, checkpointBytes, segmentBytesMax, keepMs, rules = [] } = options
  const network = tappedNetwork(process.network, (message) => {
    if (message.kind !== 'vote') return
    world.mark(`kv: votes ${message.vote}`)
    if (message.vote === 'commit') votes.sent(name, message.txid, message.branch)
  })
  const participant = await keyValueParticipant(
    {
      name,
      coordinators: options.coordinators(),
      cluster: clusterId,
      data: DATA,
      listen: `${host}:${PORT}`,
      rules,
      ...(keepMs !== undefined && { keepMs }),
      limits: { lockTimeoutMs, checkpointBytes, branchBytesMax: segmentBytesMax / 8 },
    },
    {
      clock: process.clock,
      disk,
      network,
      randomFill: process.randomFill,
      later: process.later,
      segmentBytesMax,
      openStore: (directory) => DiskStore.open(disk, directory),
    },
  )
  const { inDoubtCount } = participant.status()
  if (inDoubtCount > 0) world.mark('kv: opens with branches in doubt')
  return {
    failed: participant.failed,
    close: () => participant.close(),
    unsettled: () => {
      const { open: openCount, inDoubtCount, transactions } = participant.status()
      if (openCount + inDoubtCount + transactions === 0) return []
      return [`has ${openCount} branches open, ${inDoubtCount} in doubt, ${transactions} with locks`]
    },
  }
}
