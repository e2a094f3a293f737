import { unreachable } from '../../src/base/index.ts'
import type { Results, Trace, TraceEvent } from './trace.ts'

/** The time in which the model may, or must, take a step. A step is named by what it prints, in the model or in trace.pml. */
export interface Window {
  readonly step: string
  readonly from: number
  readonly to: number
  /** Defined if the step is required. */
  readonly event?: TraceEvent
}

type Span = readonly [from: number, to: number]

const NEVER = Number.POSITIVE_INFINITY

/** A server rolls back an unprepared branch whenever it loses the session, and no call shows when. All other steps need a call. */
const UNOBSERVED = [
  'tables 0: the deciding branch is rolled back',
  'database 0 rolls back its open branch',
  'database 1 rolls back its open branch',
]

const INSERTS = 'tables 0: the commit row is inserted'
const REFUSES_ROW = 'tables 0 refuse the commit row'
const SENDS_COMMIT = 'client sends COMMIT'
const COMMITS = 'tables 0: the deciding branch commits'
const PRESUMES = 'tables 0: an inquiry presumes the abort'

const ROWS: Record<Results['read row'], string> = {
  none: 'there is no row',
  commit: 'there is a commit row',
  'no commit': 'there is no commit row',
  abort: 'there is an unproven abort row',
  'proven abort': 'there is a proven abort row',
}

const ANSWERS: Partial<Record<string, string>> = {
  committed: 'the commit is known',
  aborted: 'the abort is known',
  forgotten: 'the transaction is known to be forgotten',
}

/** Translates a trace. A call takes effect between its request and its reply; without a reply, at any later time or never. */
export function windowsOf(trace: Trace): readonly Window[] {
  return [
    ...UNOBSERVED.map((step) => ({ step, from: 0, to: NEVER })),
    ...trace.flatMap((event, at) => new Translation(event, trace.slice(0, at)).windows()),
  ]
}

class Translation {
  readonly #event: TraceEvent
  /** The earlier calls of the same replica. */
  readonly #earlier: Trace
  readonly #windows: Window[] = []
  readonly #request: Span
  readonly #reply: Span
  readonly #during: Span

  constructor(event: TraceEvent, earlier: Trace) {
    const { start, end = NEVER } = event
    this.#event = event
    this.#earlier = earlier.filter(({ replica }) => replica === event.replica)
    this.#request = [start, start]
    this.#reply = [end, end]
    this.#during = [start, end]
  }

  windows(): readonly Window[] {
    const { call, database, result } = this.#event
    const i = database === 'hotels' ? 0 : 1
    switch (call) {
      case 'transaction()':
      case 'outcome()':
        if (result === 'aborted') this.#mayGiveUp(this.#reply)
        this.#observes(ANSWERS[result ?? ''], this.#reply)
        break
      case 'begin':
        if (database === 'flights') this.#does('client opens the deciding branch in tables 0')
        break
      case 'prepare':
        this.#sendsVotes()
        if (result === 'commit' || result === undefined) this.#does(`database ${i} prepares`)
        else this.#observes(`branch ${i} has rolled back`)
        break
      case 'insert':
        this.#sendsVotes()
        if (result !== 'duplicate') this.#does(INSERTS)
        if (result !== 'inserted') this.#does(REFUSES_ROW)
        break
      case 'decide':
        this.#decide()
        break
      case 'commit':
        this.#must('the commit is known', this.#request)
        if (result === 'done' || result === undefined) this.#does(`database ${i} commits`)
        if (result === 'unknownGid') this.#observes(`branch ${i} is not prepared`)
        break
      case 'roll back':
        this.#mayGiveUp(this.#request)
        this.#must('a rollback is known to be safe', this.#request)
        if (database === 'flights' || result === 'busy') break
        if (result === 'unknownGid') this.#observes(`branch ${i} is not prepared`)
        else this.#ensures(`database ${i} rolls back`, `branch ${i} has rolled back`)
        break
      case 'list':
      case 'list for cleanup':
        if (call === 'list for cleanup' && result === 'absent') this.#may(`cleaner finds no branch in database ${i}`)
        this.#observes(`branch ${i} is ${result === 'prepared' ? 'prepared' : 'not prepared'}`)
        break
      case 'evidence':
        if (result !== 'none') this.#observes(`branch ${i} has ${result === 'committed' ? 'committed' : 'rolled back'}`)
        break
      case 'read row':
        this.#observes(ROWS[result as Results['read row']])
        break
      case 'read claim':
        this.#observes(result === 'present' ? 'there is a claim' : 'there is no claim')
        break
      case 'read watermark':
        if (result !== undefined && this.#earlier.some(hasFoundAbort))
          this.#may(`tables 0 answer ${result === 'past' ? 'forgotten' : 'aborted'}`)
        this.#observes(`the watermark is ${result} the txid`)
        break
      case 'write claim':
        this.#ensures('tables 0 record the claim', 'there is a claim')
        this.#may('client learns that its claim is recorded', [this.#reply[0], NEVER])
        break
      case 'update commit row':
        this.#does('tables 0 answer committed')
        break
      case 'record abort':
        this.#mayGiveUp(this.#request)
        this.#does('client records the abort in tables 0')
        this.#does(PRESUMES)
        break
      case 'presume abort':
        this.#does(PRESUMES)
        break
      case 'write unproven abort':
        this.#ensures('tables 0 get an abort row', 'there is an abort row')
        break
      case 'raise watermark':
        this.#ensures('cleaner raises the watermark of tables 0', 'the watermark is past the txid')
        break
      case 'delete row':
        this.#ensures('cleaner deletes the commit row of tables 0', 'there is no commit row')
        break
      case 'delete claim':
        this.#ensures('cleaner deletes the claim of tables 0', 'there is no claim')
        break
      case 'inspect':
        if (database !== 'flights')
          this.#observes(`branch ${i} has ${result === 'present' ? 'committed' : 'rolled back'}`)
        else this.#observes(`the deciding branch has ${result === 'present' ? 'committed' : 'not committed'}`)
        break
      case 'defer row':
      case 'lock':
      case 'crash':
        break
      default:
        unreachable(call)
    }
    return this.#windows
  }

  #decide(): void {
    const { result } = this.#event
    const isDeferred = this.#hasCalled('defer row') && !this.#hasCalled('insert')
    // With a deferred row, the server proceeds to COMMIT only after the insert. That is when the model's client sends it.
    this.#must(isDeferred ? 'client has all votes' : SENDS_COMMIT, this.#request)
    if (result === 'duplicate') this.#does(REFUSES_ROW)
    else if (result === 'refused' && isDeferred) this.#observes('the deciding branch has not committed')
    else if (result === 'refused') this.#does('tables 0 refuse the COMMIT')
    else for (const step of isDeferred ? [INSERTS, SENDS_COMMIT, COMMITS] : [COMMITS]) this.#does(step)
    if (result === 'committed') this.#may('client gets the answer to COMMIT', this.#reply)
  }

  /** The model sends all three statements in one step, and each arrives when it will. */
  #sendsVotes(): void {
    if (!this.#hasCalled('prepare') && !this.#hasCalled('insert'))
      this.#must('client sends PREPARE and the insert', this.#request)
  }

  /** Only the transaction's own process can, and not on the grounds that a deferred COMMIT may have been lost. */
  #mayGiveUp(span: Span): void {
    const isOwner = this.#event.call === 'transaction()' || this.#hasCalled('transaction()')
    const isUnanswered = this.#earlier.some(({ call, result }) => call === 'decide' && result === undefined)
    if (isOwner && !isUnanswered) this.#may('client rolls back', span)
  }

  #hasCalled(call: TraceEvent['call']): boolean {
    return this.#earlier.some((event) => event.call === call)
  }

  #does(step: string): void {
    if (this.#event.result === undefined) this.#may(step)
    else this.#must(step, this.#during)
  }

  /** For a call that changes nothing if another one has come first. */
  #ensures(step: string, fact: string): void {
    this.#may(step)
    this.#observes(fact)
  }

  #observes(fact: string | undefined, span = this.#during): void {
    if (fact !== undefined && this.#event.result !== undefined) this.#must(fact, span)
  }

  #must(step: string, [from, to]: Span): void {
    this.#windows.push({ step, from, to, event: this.#event })
  }

  #may(step: string, [from, to] = this.#during): void {
    this.#windows.push({ step, from, to })
  }
}

function hasFoundAbort({ call, result }: TraceEvent): boolean {
  return (call === 'presume abort' || call === 'record abort') && result === 'done'
}
