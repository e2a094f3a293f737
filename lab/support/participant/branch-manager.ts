import { type BranchId, makeTxid, parseBranchId, parseClusterId, type Txid } from '../../../src/base/index.ts'
import { type BranchKey, branchKey } from '../../../src/participant/endpoint/branch-key.ts'
import { Inquirer } from '../../../src/participant/endpoint/inquirer.ts'
import { ENDPOINT_DEFAULTS, type EndpointOptions } from '../../../src/participant/endpoint/options.ts'
import { type DecisionAnswer, ParticipantEndpoint } from '../../../src/participant/endpoint/participant-endpoint.ts'
import { BranchManager } from '../../../src/participant/service/branch-manager.ts'
import type { ServiceHandlers } from '../../../src/participant/service/handlers.ts'
import type { Journal } from '../../../src/participant/service/journal.ts'
import { BRANCH_MANAGER_DEFAULTS, type BranchManagerOptions } from '../../../src/participant/service/options.ts'
import { WalJournal } from '../../../src/participant/service/wal-journal.ts'
import { type BranchTicket, formatBranchTicket, parseBranchTicket } from '../../../src/protocol/branch-ticket.ts'
import type { InquireRequest, Reply } from '../../../src/protocol/requests.ts'
import type { Decision, Knowledge, Vote } from '../../../src/protocol/transaction.ts'
import { MemoryDisk } from '../../fakes/memory-disk.ts'
import { VirtualClock } from '../base/virtual-clock.ts'

export const CLUSTER = parseClusterId('trips')
export const BRANCH = parseBranchId(1)
export const TXID = txidOf(1)

export function txidOf(number: number): Txid {
  return makeTxid(1_750_000_000_000 + number, new Uint8Array(10).fill(number % 256))
}

export function ticketOf(txid: Txid = TXID, branch: BranchId = BRANCH, timeoutMs = 30_000): string {
  return formatBranchTicket({ cluster: CLUSTER, txid, branch, participant: 'mail', timeoutMs })
}

const PRESUMED = { kind: 'aborted', reason: 'presumed', participant: undefined } as const

/** The options of a test instance. */
export interface InstanceOptions {
  readonly disk?: MemoryDisk
  readonly options?: Partial<BranchManagerOptions & EndpointOptions>
  readonly rewriteRecords?: number
}

/** One instance over a journal in memory, with scripted handlers and coordinators, on a clock that the test moves. */
export class TestInstance {
  readonly clock = new VirtualClock()
  readonly disk: MemoryDisk
  readonly calls: string[] = []
  readonly votes: Vote[] = []
  readonly acks: BranchId[] = []
  /** The reports to the coordinators about branches that did not end as decided. */
  readonly heuristics: string[] = []
  readonly asked: InquireRequest[] = []
  readonly errors: string[] = []
  failure: Error | undefined
  knowledge: Knowledge | undefined = { kind: 'preparing' }
  onPrepare: (key: BranchKey) => unknown = () => undefined
  onOutcome: (decision: Decision) => unknown = () => {}
  /** Called between an inquiry and its answer. */
  onInquire: () => Promise<void> | void = () => {}
  manager!: BranchManager
  endpoint!: ParticipantEndpoint
  inquirer!: Inquirer
  journal!: WalJournal

  private constructor(disk: MemoryDisk) {
    this.disk = disk
  }

  static async start({
    disk = new MemoryDisk(),
    options = {},
    rewriteRecords = 10_000,
  }: InstanceOptions = {}): Promise<TestInstance> {
    const instance = new TestInstance(disk)
    const merged = { ...BRANCH_MANAGER_DEFAULTS, ...ENDPOINT_DEFAULTS, ...options }
    const { clock } = instance
    instance.journal = await WalJournal.open({
      directory: '/journal',
      clusterId: CLUSTER,
      disk,
      clock,
      endedMax: merged.endedMax,
      rewriteRecords,
      segmentBytesMax: 256 * 1024,
      onFailure: (error) => {
        instance.failure = error
      },
    })
    const logger = {
      debug() {},
      info() {},
      warn() {},
      error: (_details: object, message: string) => void instance.errors.push(message),
    }
    const shared = { clusterId: CLUSTER, clock, logger, options: merged }
    instance.manager = new BranchManager({
      ...shared,
      name: 'mail',
      handlers: instance.#handlers(),
      journal: instance.journal as Journal<unknown>,
      isAskedAlone: false,
      seed: 1,
    })
    instance.endpoint = new ParticipantEndpoint({ ...shared, participant: instance.manager })
    instance.inquirer = new Inquirer({
      ...shared,
      participant: instance.manager,
      decide: ({ txid }, decision, isForgotten) => instance.decide(decision, txid, isForgotten),
      coordinators: { inquire: (request) => instance.#answer(request) },
    })
    return instance
  }

  /** Starts the instance again after a crash, with the data that the crash left on disk. */
  async crash(options: InstanceOptions = {}): Promise<TestInstance> {
    this.inquirer.stop()
    return TestInstance.start({ ...options, disk: this.disk.crash(() => 0) })
  }

  /** Makes a call whose work finishes at once. */
  join(ticket: string = ticketOf()): Promise<BranchKey> {
    return this.manager.work(parse(ticket), (key) => key)
  }

  prepare(txid: Txid = TXID): void {
    this.endpoint.prepare(branchKey(CLUSTER, txid, BRANCH), 30_000, this, (cast) => {
      if (cast !== undefined) this.votes.push(cast.vote)
    })
  }

  decide(decision: Decision, txid: Txid = TXID, isForgotten = false): void {
    const reply = (answer: DecisionAnswer | undefined): void => {
      if (answer === 'done') this.acks.push(BRANCH)
      else if (answer !== undefined) this.heuristics.push(answer)
    }
    this.endpoint.decide(branchKey(CLUSTER, txid, BRANCH), decision, this, reply, isForgotten)
  }

  async close(): Promise<void> {
    this.manager.stop()
    await this.endpoint.drain()
  }

  /** Moves the clock a little, and lets all work finish. The end of a branch is written after a short delay. */
  async settle(ms = 12): Promise<void> {
    for (let i = 0; i < 4; i++) await this.clock.advance(ms / 4)
  }

  /** Brings the branch to a vote to commit. */
  async voted(): Promise<void> {
    await this.join()
    this.prepare()
    await this.settle()
  }

  #handlers(): ServiceHandlers {
    return {
      prepare: (async (key: BranchKey) => {
        this.calls.push('prepare')
        return this.onPrepare(key)
      }) as ServiceHandlers['prepare'],
      commit: (() => {
        this.calls.push('commit')
        return this.onOutcome('commit')
      }) as ServiceHandlers['commit'],
      abort: async () => {
        this.calls.push('abort')
        await this.onOutcome('abort')
      },
    }
  }

  async #answer(request: InquireRequest): Promise<Reply> {
    this.asked.push(request)
    await this.onInquire()
    if (this.knowledge === undefined) {
      return { kind: 'refused', code: 'NOT_LEADER', message: 'none leads', retryable: true, leader: undefined }
    }
    // P5: coordinators do this.
    if (this.knowledge.kind === 'unknown' && request.settle) this.knowledge = PRESUMED
    return { kind: 'outcome', outcome: this.knowledge }
  }
}

export function parse(ticket: string): BranchTicket {
  return parseBranchTicket(ticket)
}
