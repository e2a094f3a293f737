import type { ClusterId, Txid } from '../../../base/index.ts'
import type { KvBranch, ScanOptions } from '../engine/branch.ts'
import { KvTransactionEndedError } from '../engine/errors.ts'
import { isWork, type KvAnswer, type KvRequest, type KvStatement, PAGE_BYTES } from '../wire/index.ts'
import type { KvBranchRegistry } from './kv-branch-registry.ts'
import type { ReadPermit } from './read-throttle.ts'
import { branchNotOpen, busyRefusal, refusalOfError, refusalOfVote } from './refusals.ts'

/** The outcome of a request is unknown. The connection must end, so that the client asks again. */
export class AnswerLostError extends Error {}

/** The session of one application. Handles its requests concurrently. */
export class KvSession {
  readonly #branches: KvBranchRegistry
  /** Unanswered requests: work, and requests that end it. */
  readonly #calls = { work: 0, ends: 0 }
  #ended = false

  constructor(branches: KvBranchRegistry) {
    this.#branches = branches
  }

  get clusterId(): ClusterId {
    return this.#branches.parts.clusterId
  }

  /**
   * @param bytes the request's size in memory
   * @param permit delays a read until there is room for its answer
   * @throws AnswerLostError if it is unknown whether it committed
   */
  async call(request: KvRequest, bytes: number, permit?: ReadPermit): Promise<KvAnswer> {
    if (this.#ended) return busyRefusal('this connection has ended')
    const excess = this.#excess(request, bytes)
    if (excess !== undefined) return this.#refuse(request, excess)
    const counted = isWork(request) ? 'work' : 'ends'
    this.#calls[counted] += 1
    this.#branches.callBytes += bytes
    try {
      return await this.#carryOut(request, permit)
    } catch (thrown) {
      if (thrown instanceof AnswerLostError) throw thrown
      return refusalOfError(thrown)
    } finally {
      this.#calls[counted] -= 1
      this.#branches.callBytes -= bytes
    }
  }

  /** Ends the session after the application has disconnected. */
  end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#branches.endSession(this)
  }

  /**
   * The exceeded limit, if any. Work and requests that end it have separate limits, because waiting work must not block
   * the commits and aborts that it waits for.
   */
  #excess(request: KvRequest, bytes: number): string | undefined {
    const { branchesMax, callsMax, callBytesMax } = this.#branches.parts.limits
    if (!isWork(request)) return this.#calls.ends < branchesMax ? undefined : `${branchesMax} branches are ending`
    if (this.#calls.work >= callsMax) return `${callsMax} requests of this connection have no answer yet`
    if (this.#branches.callBytes + bytes > callBytesMax) return `the unanswered requests take ${callBytesMax} bytes`
    return undefined
  }

  /**
   * Refuses a request and rolls back its branch: otherwise a statement could be missing, or an unended branch keep its
   * locks.
   */
  #refuse(request: KvRequest, what: string): KvAnswer {
    const { kind } = request
    const isOfBranch = kind === 'work' || kind === 'commit' || kind === 'abort'
    if (isOfBranch && this.#owns(request.txid)) this.#branches.abort(request.txid, `${what}, so a request was refused`)
    return busyRefusal(what)
  }

  async #carryOut(request: KvRequest, permit: ReadPermit | undefined): Promise<KvAnswer> {
    const { kv, status } = this.#branches.parts
    switch (request.kind) {
      case 'begin':
        return this.#branches.begin(this, request.ticket) ?? { kind: 'done' }
      case 'work':
        return this.#work(request.txid, request.statement, permit)
      case 'alone':
        return this.#autocommit(request.txid, request.statement, permit)
      case 'commit':
        return this.#owns(request.txid) ? this.#commit(request.txid) : this.#branchNotOpen(request.txid)
      case 'abort':
        return this.#abort(request.txid)
      case 'settle':
        return { kind: 'outcome', outcome: await kv.fence(request.txid) }
      case 'explain':
        return this.#branches.reasonOf(request.txid) ?? { kind: 'done' }
      default:
        return { kind: 'text', text: JSON.stringify(status()) }
    }
  }

  #owns(txid: Txid): boolean {
    return this.#branches.open(txid)?.session === this
  }

  #branchNotOpen(txid: Txid): KvAnswer {
    return branchNotOpen(txid, this.#branches.reasonOf(txid)?.message)
  }

  async #work(txid: Txid, statement: KvStatement, permit: ReadPermit | undefined): Promise<KvAnswer> {
    const work = this.#branches.open(txid)
    if (work?.session !== this) return this.#branchNotOpen(txid)
    return this.#branches.inOrder(work, () => carryOut(work.branch, statement, permit))
  }

  #abort(txid: Txid): KvAnswer {
    if (!this.#owns(txid)) return this.#branchNotOpen(txid)
    if (this.#branches.abort(txid, 'the application asked for it')) return { kind: 'done' }
    // P4: it may still commit, so the application must abort it through the coordinators.
    return refusalOfError(new KvTransactionEndedError(txid, 'has voted or ended here'))
  }

  async #commit(txid: Txid): Promise<KvAnswer> {
    const { kv } = this.#branches.parts
    this.#branches.refuseUnawaited(txid)
    try {
      const ended = await kv.commitOnePhase(txid)
      this.#branches.remove(txid)
      return ended.kind === 'done' ? ended : refusalOfVote(ended)
    } catch (cause) {
      // It was still open and had not voted, so it certainly did not commit.
      if (this.#branches.abort(txid, 'its commit failed')) return refusalOfError(cause)
      throw new AnswerLostError('a commit has no answer', { cause })
    }
  }

  async #autocommit(txid: Txid, statement: KvStatement, permit: ReadPermit | undefined): Promise<KvAnswer> {
    const { kv } = this.#branches.parts
    if (statement.kind === 'get') return { kind: 'value', value: await kv.get(statement.key, permit) }
    if (statement.kind === 'scan') return { kind: 'page', ...(await kv.scan(pageOf(statement), permit)) }
    const refused = this.#branches.beginAutocommit(this, txid)
    const work = this.#branches.open(txid)
    if (refused !== undefined || work === undefined) return refused ?? this.#branchNotOpen(txid)
    try {
      const answer = await carryOut(work.branch, statement, permit)
      // Outside of transactions, a failed compareAndSet is a normal result, with nothing to commit.
      if (answer.kind === 'flag' && !answer.flag) return answer
      const ended = await this.#commit(txid)
      return ended.kind === 'done' ? answer : ended
    } finally {
      this.#branches.abort(txid, 'it did not commit')
    }
  }
}

async function carryOut(branch: KvBranch, statement: KvStatement, permit: ReadPermit | undefined): Promise<KvAnswer> {
  switch (statement.kind) {
    case 'get':
      return { kind: 'value', value: await branch.get(statement.key, permit) }
    case 'scan':
      return { kind: 'page', ...(await branch.scan(pageOf(statement), permit)) }
    case 'put':
      await branch.put(statement.key, statement.value)
      return { kind: 'done' }
    case 'delete':
      await branch.delete(statement.key)
      return { kind: 'done' }
    case 'add':
      return { kind: 'value', value: await branch.add(statement.key, statement.amount) }
    default: {
      const { key, expected, value } = statement
      return { kind: 'flag', flag: await branch.compareAndSet(key, expected, value) }
    }
  }
}

/** Limits a page, so that it fits in a frame. */
function pageOf({ from, to, prefix, limit }: Extract<KvStatement, { kind: 'scan' }>): ScanOptions {
  return { from, to, prefix, limit, bytes: PAGE_BYTES }
}
