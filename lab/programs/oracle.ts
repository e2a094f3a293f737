import type { Program, Side } from './program.ts'
import { type Attempt, causesOf, describeError, isRefusal, PlannedError, type Trace, type Write } from './trace.ts'

export const CHECKS = [
  /** P10: a write is missing although it was reported as committed, or exists although it was not. */
  'lost-write',
  'surviving-write',
  /** A commit after a failed or refused statement. */
  'ignored-failure',
  /** An error for a program that did nothing wrong. */
  'needless-abort',
  /** BRANCH_ESCAPED for something that could have been refused, or for the wrong database. */
  'needless-escape',
  /** A result or an error that contradicts what has happened, such as `aborted` from `outcome()` after a commit. */
  'wrong-answer',
  /** A problem that no caller can be notified of, such as a hook that did not run, and of which Concordat must warn. */
  'missing-warning',
  'left-prepared',
  'left-in-transaction',
  'leaked-connection',
  'hang',
  /** A programming error, such as a TypeError, or an error that nothing catches. */
  'crash',
] as const
export type Check = (typeof CHECKS)[number]

export interface Violation {
  readonly check: Check
  readonly what: string
  /** The index of the program in its round, if one program is responsible. */
  readonly program?: number
}

/** What is known after a round. */
export interface Evidence {
  readonly ids: Readonly<Record<Side, ReadonlySet<number>>>
  /** Whether the proxy has dropped a connection. Then any call may have failed, with or without effect. */
  readonly hadDrops: boolean
}

export type Outcome = 'committed' | 'aborted' | 'refused' | 'escaped' | 'unknown' | 'request'

export function outcomeOf({ frame }: Program, { end }: Trace): Outcome {
  if (frame.kind === 'request') return 'request'
  if (end.kind !== 'threw') return end.kind === 'returned' ? 'committed' : 'unknown'
  const code = causesOf(end.error)[0]?.code
  if (code === 'TXN_OUTCOME_UNKNOWN') return 'unknown'
  if (code === 'BRANCH_ESCAPED') return 'escaped'
  return isRefusal(end.error) ? 'refused' : 'aborted'
}

/** Compares what a program was told with what the databases contain. */
export function judge(program: Program, trace: Trace, evidence: Evidence): Violation | undefined {
  const { end } = trace
  const found =
    checkErrors(trace) ??
    checkWrites(outcomeOf(program, trace), trace, evidence) ??
    checkOutcome(program, trace, evidence) ??
    checkAnswers(outcomeOf(program, trace), trace, evidence) ??
    trace.unmet[0]
  const told = end.kind === 'threw' ? `threw ${describeError(end.error)}` : end.kind
  return found && { check: found.check, what: `${found.what}; the call: ${told}` }
}

function checkErrors({ end, errors, isFinished }: Trace): Violation | undefined {
  if (!isFinished) return { check: 'hang', what: 'a call has not ended' }
  for (const error of [...errors, end.kind === 'threw' ? end.error : undefined].flatMap(causesOf)) {
    if (error.reason === 'deadline') return { check: 'hang', what: 'the transaction reached its deadline' }
    const isBug = /^(Type|Range|Reference)Error$/.test(error.name)
      ? error.code === undefined
      : /Assert|Invariant/.test(error.name)
    if (isBug) return { check: 'crash', what: String(error.stack).split('\n', 4).join('') }
  }
  return undefined
}

function checkWrites(outcome: Outcome, trace: Trace, { ids, hadDrops }: Evidence): Violation | undefined {
  const last = trace.attempts.at(-1)
  const exists = ({ side, id }: Write): boolean => ids[side].has(id)
  // An unknown outcome may be either, but it is the same for all writes.
  const isCommitted =
    outcome === 'unknown'
      ? trace.writes.some((write) => write.attempt === last && !write.isTriggered && exists(write))
      : outcome === 'committed'
  const escaped = outcome === 'escaped' ? escapedSides(trace) : []

  /** Undefined if both are correct. */
  const mustExist = (write: Write): boolean | undefined => {
    const { side, attempt, isTriggered } = write
    if (attempt === undefined) return !isKept(write) && hadDrops ? undefined : isKept(write)
    // So an escape in an attempt that was retried is a violation.
    if (attempt !== last) return false
    if (escaped.includes(side) && (isTriggered || attempt.lateEscapes.get(side) !== 'trigger')) return undefined
    if (outcome === 'unknown' && isTriggered) return undefined
    return isCommitted && isKept(write)
  }
  const index = trace.writes.findIndex((write) => mustExist(write) === !exists(write))
  const wrong = trace.writes[index]
  if (wrong === undefined) return undefined
  const what = `write ${index + 1} of ${trace.writes.length} (${wrong.reply.state})`
  return exists(wrong)
    ? { check: 'surviving-write', what: `${what} exists in ${wrong.side}` }
    : { check: 'lost-write', what: `${what} is missing in ${wrong.side}` }
}

function checkOutcome(program: Program, trace: Trace, { hadDrops }: Evidence): Violation | undefined {
  const { end } = trace
  const last = trace.attempts.at(-1)
  const outcome = outcomeOf(program, trace)
  if (end.kind !== 'threw') {
    return last?.mustAbort === undefined
      ? undefined
      : { check: 'ignored-failure', what: `it committed after ${last.mustAbort}` }
  }
  if (outcome === 'escaped') {
    const sides = escapedSides(trace)
    return sides.length > 0 && sides.every((side) => last?.lateEscapes.has(side))
      ? undefined
      : { check: 'needless-escape', what: `the error names [${sides}]` }
  }
  const isExpected =
    (end.error instanceof PlannedError && !end.error.retryable) ||
    (last?.mayAbort === true && outcome !== 'unknown') ||
    (isRefusal(end.error) ? program.hazards.includes('loose-send') || last?.mayUndoGuest === true : hadDrops)
  return isExpected ? undefined : { check: 'needless-abort', what: 'the program should have succeeded' }
}

/** `unknown` is never wrong. `aborted` promises that nothing has stayed, and `committed` that the rows which were reported as written have. */
function checkAnswers(outcome: Outcome, { attempts, writes }: Trace, { ids }: Evidence): Violation | undefined {
  const isWrong = (attempt: Attempt): boolean => {
    const own = writes.filter((write) => write.attempt === attempt)
    const told = attempt === attempts.at(-1) ? outcome : 'aborted'
    if (attempt.answer === 'aborted') return told === 'committed' || own.some(({ side, id }) => ids[side].has(id))
    if (attempt.answer !== 'committed') return attempt.answer === 'forgotten'
    return !['committed', 'unknown'].includes(told) || own.some((each) => isKept(each) && !ids[each.side].has(each.id))
  }
  const wrong = attempts.find(isWrong)
  return wrong && { check: 'wrong-answer', what: `outcome() says ${wrong.answer}` }
}

function isKept({ reply, scopes }: Write): boolean {
  return [reply, ...scopes].every(({ state }) => state === 'done')
}

function escapedSides({ end }: Trace): readonly Side[] {
  const { resource, resources = [] } = (end.kind === 'threw' ? end.error : {}) as {
    resource?: Side
    resources?: Side[]
  }
  return resource === undefined ? [] : [...new Set([resource, ...resources])]
}
