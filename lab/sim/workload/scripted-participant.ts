import { type BranchId, type Prng, sleep, type Txid } from '../../../src/base/index.ts'
import type { ParticipantMessage } from '../../../src/coordinator/commit/index.ts'
import type { ClientMessage } from '../../../src/protocol/wire/index.ts'
import type { Process } from '../kernel/process.ts'
import type { GivenVote } from '../oracle/index.ts'
import { Application } from './application.ts'
import { branchPlaceOf } from './bank-database.ts'
import { RawLines } from './raw-lines.ts'
import type { Workload } from './workload.ts'

/** A branch on its participant's disk. */
interface StoredBranch {
  readonly txid: Txid
  readonly branch: BranchId
  /** `aborted` without a vote: a later PREPARE is answered with a vote to abort. */
  state: 'prepared' | 'committed' | 'aborted' | 'readOnly'
  /** When to inquire about the outcome if no decision arrives, in true time. */
  askMs: number
}

/** A branch in doubt inquires after this time, and then less and less often. */
const INQUIRE_AFTER_MS = 1_000
const LOOK_MS = 500

/**
 * A service that does only what the protocol requires: it may be slow or silent, vote twice, or die. Its promises are
 * on its disk, and it inquires when no decision arrives.
 */
export class ScriptedParticipant extends Application {
  readonly #held = new Map<string, StoredBranch>()
  readonly #inDoubt = new Set<StoredBranch>()
  #run: { readonly process: Process; readonly lines: RawLines } | undefined

  constructor(workload: Workload, number: number) {
    super(workload, `service-${number}`, `127.0.4.${number}`)
  }

  /** The address for coordinators. */
  get address(): string {
    return `participant:${this.name}`
  }

  /** The number of branches without a known outcome. */
  get inDoubtCount(): number {
    return this.#inDoubt.size
  }

  /** A client asks for the vote before it asks for the decision (an unsolicited vote). Undefined: no answer. */
  solicit(txid: Txid, branch: BranchId): GivenVote | undefined {
    const run = this.#run
    return run?.process.alive === true ? this.#vote(run.process.random, txid, branch) : undefined
  }

  protected main(process: Process): void {
    const { fleet } = this.workload
    const lines = new RawLines(process, {
      addresses: fleet.addresses,
      clusterId: fleet.clusterId,
      name: this.name,
      role: 'participant',
      onMessage: (message) => {
        if (message.kind !== 'outcome') return
        const { kind } = message.outcome
        this.workload.world.note(this.name, () => `asked about ${message.txid} and hears ${kind}`)
        if (kind === 'committed' || kind === 'aborted') this.#learn(message.txid, kind)
        // The branch is still prepared here. A committed transaction is not forgotten before its branches acknowledge,
        // so this one was aborted.
        else if (kind === 'forgotten') this.#learn(message.txid, 'aborted')
      },
    })
    this.#run = { process, lines }
    process.channels.listen(this.address, (channel) => {
      channel.onMessage = (value) => void this.#receive(process, lines, value as ParticipantMessage)
    })
    process.clock.every(LOOK_MS, () => this.#inquire(process, lines))
  }

  async #receive(process: Process, lines: RawLines, message: ParticipantMessage): Promise<void> {
    const { random, clock } = process
    const { txid, branch } = message
    if (message.kind === 'decision') {
      this.workload.world.note(this.name, () => `is told to ${message.decision} branch ${branch} of ${txid}`)
      this.#end(txid, branch, message.decision === 'commit' ? 'committed' : 'aborted')
      if (random.chance(0.1)) await sleep(clock, random.below(300))
      this.#tell(random, lines, { kind: 'ack', txid, branches: [branch] })
      return
    }
    if (random.chance(0.02)) return
    const vote = this.#vote(random, txid, branch)
    if (random.chance(0.1)) await sleep(clock, random.below(1_000))
    const said = { kind: 'vote', txid, branch, vote, evidence: undefined } as const
    this.#tell(random, lines, said)
    if (random.chance(0.05)) this.#tell(random, lines, said)
  }

  /**
   * Sends to the leader if it is known, and sometimes to all coordinators. Those that do not lead ignore the message.
   */
  #tell(random: Prng, lines: RawLines, message: ClientMessage): void {
    if (random.chance(0.1) || !lines.send('leader', message)) lines.broadcast(message)
  }

  /** Returns the vote, which never changes. It is stored before it is sent. */
  #vote(random: Prng, txid: Txid, branch: BranchId): GivenVote {
    const { oracle } = this.workload
    const key = keyOf(txid, branch)
    const held = this.#held.get(key)
    if (held !== undefined)
      return held.state === 'readOnly' ? 'readOnly' : held.state === 'aborted' ? 'abort' : 'commit'
    const vote: GivenVote = random.chance(0.06) ? 'abort' : random.chance(0.08) ? 'readOnly' : 'commit'
    const state = vote === 'commit' ? 'prepared' : vote === 'abort' ? 'aborted' : 'readOnly'
    const made: StoredBranch = { txid, branch, state, askMs: this.workload.world.nowMs + INQUIRE_AFTER_MS }
    this.#held.set(key, made)
    if (state === 'prepared') this.#inDoubt.add(made)
    const where = branchPlaceOf(this.name, branch)
    this.workload.world.note(this.name, () => `votes ${vote} for branch ${branch} of ${txid}`)
    oracle.votes.voted(txid, where, vote)
    if (vote === 'commit') oracle.branches.prepared(txid, where)
    return vote
  }

  /** Carries out GLOBAL-COMMIT or GLOBAL-ABORT. Repeats are harmless. */
  #end(txid: Txid, branch: BranchId, how: 'committed' | 'aborted'): void {
    const { oracle, world } = this.workload
    const key = keyOf(txid, branch)
    const held = this.#held.get(key)
    if (held?.state === 'readOnly' || held?.state === how) return
    if (held?.state === 'prepared') {
      held.state = how
      this.#inDoubt.delete(held)
      oracle.branches.ended(txid, branchPlaceOf(this.name, branch), how)
    } else if (held === undefined && how === 'aborted') {
      world.mark('participant: an abort comes before its PREPARE')
      this.#held.set(key, { txid, branch, state: 'aborted', askMs: 0 })
    } else {
      const state = held?.state ?? 'unknown to it'
      world.fail('P1', `${branchPlaceOf(this.name, branch)} of ${txid} is told ${how}, and it is ${state}`)
    }
  }

  #learn(txid: Txid, how: 'committed' | 'aborted'): void {
    for (const held of this.#inDoubt) if (held.txid === txid) this.#end(txid, held.branch, how)
  }

  #inquire(process: Process, lines: RawLines): void {
    const { world, fleet } = this.workload
    for (const held of this.#inDoubt) {
      const { txid } = held
      if (world.nowMs < held.askMs) continue
      held.askMs = world.nowMs + process.random.between(1_000, 3_000)
      world.mark('participant: asks, being in doubt')
      const to = process.random.chance(0.7) ? 'leader' : process.random.below(lines.count)
      lines.send(to, { kind: 'inquire', requestId: 1, clusterId: fleet.clusterId, txid, settle: true })
    }
  }
}

function keyOf(txid: Txid, branch: BranchId): string {
  return `${txid}/${branch}`
}
