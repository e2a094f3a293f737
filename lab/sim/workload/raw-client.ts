import { type BranchId, makeGid, sleep, type Txid } from '../../../src/base/index.ts'
import type { BranchRecord } from '../../../src/protocol/transaction.ts'
import type { ServerMessage } from '../../../src/protocol/wire/index.ts'
import type { Process } from '../kernel/process.ts'
import { Application } from './application.ts'
import { branchPlaceOf } from './bank-database.ts'
import { ClaimedTxids } from './claimed-txids.ts'
import { proofOf } from './participant-channels.ts'
import { RawLines } from './raw-lines.ts'
import type { ScriptedParticipant } from './scripted-participant.ts'
import type { Workload } from './workload.ts'

/** Transactions per transaction of the other workloads, because one here costs half as much. */
const RATE = 2

/** A transaction for which a client wants a decision. It survives the client's process. */
interface PlannedTransaction {
  readonly txid: Txid
  /** Its branches, and those of a second request with the same txid that contradicts the first. */
  readonly branches: readonly BranchRecord[]
  readonly conflicting: readonly BranchRecord[]
  readonly timeoutMs: number
  /** Whether the client knows the outcome. */
  isSettled: boolean
}

/** A request without an answer so far. */
interface OpenRequest {
  readonly txid: Txid
  /** The branches that a commit request named. */
  readonly committing: readonly string[] | undefined
  readonly askedMs: number
}

/** One run of a client's process. */
interface ClientRun {
  readonly process: Process
  readonly lines: RawLines
  readonly asked: Map<number, OpenRequest>
  lastRequestId: number
}

/**
 * A client that uses the protocol directly, and carelessly. It sends the same txid to several coordinators, commit and
 * abort at the same time, contradicting branches, late repeats, and inquiries in between. The protocol allows all of
 * this, so the answers must still agree.
 */
export class RawClient extends Application {
  readonly #participants: readonly ScriptedParticipant[]
  readonly #wanted = new Map<Txid, PlannedTransaction>()
  #begunCount = 0
  #unsettled = 0

  constructor(workload: Workload, participants: readonly ScriptedParticipant[], number: number) {
    super(workload, `raw-${number}`, `127.0.3.${number}`)
    this.#participants = participants
  }

  get unsettledCount(): number {
    return this.#unsettled
  }

  protected async main(process: Process): Promise<void> {
    const { fleet } = this.workload
    const lines = new RawLines(process, {
      addresses: fleet.addresses,
      clusterId: fleet.clusterId,
      name: this.name,
      role: 'client',
      onMessage: (message) => this.#hear(run, message),
    })
    const run: ClientRun = { process, lines, asked: new Map(), lastRequestId: 0 }
    const txids = new ClaimedTxids(this.workload, process, this.connect(process, fleet.clusterId))
    for (const wanted of this.#wanted.values()) if (!wanted.isSettled) void this.#insist(run, wanted)
    const { durationMs, applications, transactions } = this.workload.size
    const pauseMs = Math.max(1, Math.round((durationMs * applications) / Math.max(1, RATE * transactions)))
    const quota = Math.ceil((RATE * transactions) / applications)
    while (this.workload.isLoading && this.#begunCount < quota) {
      await sleep(process.clock, process.random.below(2 * pauseMs + 1))
      if (!process.alive || !this.workload.isLoading) return
      this.#begunCount += 1
      txids.next((txid) => void this.#play(run, this.#want(process, txid)))
    }
  }

  #want({ random }: Process, txid: Txid): PlannedTransaction {
    const participants = Array.from({ length: random.between(1, 3) }, () => random.pick(this.#participants))
    const branches = participants.map((participant, index) =>
      this.#record(txid, participant, index as BranchId, random.chance(0.5)),
    )
    const other = this.#record(txid, random.pick(this.#participants), 7 as BranchId, false)
    const wanted: PlannedTransaction = {
      txid,
      branches,
      conflicting: [...branches.slice(1), other],
      timeoutMs: random.pick(this.workload.isCalm ? [50, 200, 500] : [50, 500, 3_000]),
      isSettled: false,
    }
    this.#wanted.set(txid, wanted)
    this.#unsettled += 1
    return wanted
  }

  /** @param isAsked whether the client collects the vote itself */
  #record(txid: Txid, participant: ScriptedParticipant, branch: BranchId, isAsked: boolean): BranchRecord {
    const vote = isAsked && participant.solicit(txid, branch) === 'commit' ? 'commit' : undefined
    const evidence = vote && proofOf(makeGid(this.workload.fleet.clusterId, txid, branch))
    return { branch, kind: 'service', participant: participant.name, vote, evidence }
  }

  /** Carries out one transaction: a commit request, and perhaps other requests before, during and after it. */
  async #play(run: ClientRun, wanted: PlannedTransaction): Promise<void> {
    const { random } = run.process
    const maybe = (chance: number, withinMs: number, move: () => void): void => {
      if (!random.chance(chance)) return
      run.process.clock.after(random.below(withinMs), () => {
        if (run.process.alive) move()
      })
    }
    this.#commit(run, wanted, wanted.branches, 'leader')
    maybe(0.15, 500, () => this.#commit(run, wanted, wanted.branches, this.#anyone(run)))
    maybe(0.05, 5_000, () => this.#commit(run, wanted, wanted.branches, 'leader'))
    // So late that the coordinators may have forgotten the outcome.
    maybe(0.15, 18_000, () => this.#commit(run, wanted, wanted.branches, 'leader'))
    maybe(0.1, 300, () => this.#abort(run, wanted))
    maybe(0.08, 300, () => this.#commit(run, wanted, wanted.conflicting, this.#anyone(run)))
    maybe(0.3, 1_000, () => this.#inquire(run, wanted, false))
    maybe(0.1, 2_000, () => this.#inquire(run, wanted, false))
    maybe(0.05, 300, () => this.#inquire(run, wanted, true))
    maybe(0.03, 1_000, () => this.#stray(run, wanted))
    await sleep(run.process.clock, wanted.timeoutMs)
    await this.#insist(run, wanted)
  }

  /** Asks until the outcome is known. */
  async #insist(run: ClientRun, wanted: PlannedTransaction): Promise<void> {
    const { process } = run
    while (process.alive && !wanted.isSettled) {
      if (this.workload.isLoading && process.random.chance(0.5)) this.#commit(run, wanted, wanted.branches, 'leader')
      else this.#inquire(run, wanted, true)
      await sleep(process.clock, process.random.between(200, 800))
    }
  }

  #commit(
    run: ClientRun,
    { txid, timeoutMs }: PlannedTransaction,
    branches: readonly BranchRecord[],
    to: number | 'leader',
  ): void {
    const { fleet, oracle } = this.workload
    const names = branches.map(({ participant, branch }) => branchPlaceOf(participant, branch))
    const requestId = this.#ask(run, txid, names)
    const { clusterId } = fleet
    if (!run.lines.send(to, { kind: 'commit', requestId, clusterId, txid, timeoutMs, branches })) {
      run.asked.delete(requestId)
      return
    }
    this.workload.world.note(this.name, () => `asks ${to} to commit ${txid} with ${names.join(', ')}`)
    oracle.answers.wantsCommit(txid)
    oracle.branches.askedToCommit(txid)
    oracle.votes.requested(txid, names)
    if (branches !== this.#wanted.get(txid)?.branches) oracle.branches.contradict(txid)
  }

  #abort(run: ClientRun, { txid, branches }: PlannedTransaction): void {
    const { clusterId } = this.workload.fleet
    this.workload.world.note(this.name, () => `asks to abort ${txid}`)
    const requestId = this.#ask(run, txid, undefined)
    run.lines.send(this.#anyone(run), { kind: 'abort', requestId, clusterId, txid, participant: undefined, branches })
  }

  #inquire(run: ClientRun, { txid }: PlannedTransaction, settle: boolean): void {
    const { clusterId } = this.workload.fleet
    const requestId = this.#ask(run, txid, undefined)
    run.lines.send(this.#anyone(run), { kind: 'inquire', requestId, clusterId, txid, settle })
  }

  /** Sends messages without effect: an ACK and a vote from a client that has no branch. */
  #stray({ lines }: ClientRun, { txid }: PlannedTransaction): void {
    lines.broadcast({ kind: 'ack', txid, branches: [40 as BranchId] })
    lines.broadcast({ kind: 'vote', txid, branch: 41 as BranchId, vote: 'abort', evidence: undefined })
  }

  #ask(run: ClientRun, txid: Txid, committing: readonly string[] | undefined): number {
    run.lastRequestId += 1
    run.asked.set(run.lastRequestId, { txid, committing, askedMs: this.workload.world.nowMs })
    return run.lastRequestId
  }

  #anyone({ process, lines }: ClientRun): number | 'leader' {
    return process.random.chance(0.6) ? 'leader' : process.random.below(lines.count)
  }

  #hear(run: ClientRun, message: ServerMessage): void {
    if (message.kind !== 'outcome' && message.kind !== 'refused') return
    const asked = run.asked.get(message.requestId)
    if (asked === undefined) return
    run.asked.delete(message.requestId)
    const { oracle } = this.workload
    const { txid, committing, askedMs } = asked
    const { world } = this.workload
    if (message.kind === 'refused') {
      world.note(this.name, () => `is refused ${txid}: ${message.code}`)
      this.workload.count(message.code)
      oracle.refused(txid, message.code)
      if (committing !== undefined && message.code !== 'OUTCOME_PENDING') oracle.votes.refused(txid)
      return
    }
    const { kind } = message.outcome
    world.note(this.name, () => `hears ${kind} of ${txid}`)
    oracle.answers.heard(txid, { by: this.name, heard: kind, askedMs })
    if (kind === 'committed') oracle.votes.committed(txid, committing)
    if (kind === 'committed' || kind === 'aborted' || kind === 'forgotten') this.#settle(txid, kind)
  }

  #settle(txid: Txid, how: string): void {
    const wanted = this.#wanted.get(txid)
    if (wanted === undefined || wanted.isSettled) return
    wanted.isSettled = true
    this.#unsettled -= 1
    this.workload.count(how)
  }
}
