import {
  explainStranded,
  type SagaDetails,
  type StepDetails,
  type StoredValue,
} from '../../../../workflows/saga/index.ts'
import type { Aged } from './aged.ts'
import { errorOf } from './format.ts'

/** A value of the application's, as indented JSON. `hidden`: the caller is a viewer. */
export type Payload = { readonly text: string; readonly isCut: boolean } | 'hidden'

export type Tone = 'ok' | 'warn' | 'bad' | 'busy' | 'idle'

/** One entry of a saga's timeline. */
export interface SagaEntry {
  /** Unique among the entries of a saga. */
  readonly key: string
  /** The name of a step or an event. */
  readonly name: string
  readonly kind: 'step' | 'compensation' | 'confirmation' | 'event' | 'sleep'
  readonly status: string
  readonly tone: Tone
  readonly attempts?: number | undefined
  readonly error?: string | undefined
  readonly payload?: Payload | undefined
  readonly dueMs?: number | undefined
}

export interface SagaView extends Aged {
  readonly kind: 'saga'
  readonly journal: string
  readonly name: string
  readonly id: string
  /** Why the journal could not be read. Without an error and a saga, there is no such saga. */
  readonly error: string | undefined
  readonly saga: ShownSaga | undefined
}

export interface ShownSaga
  extends Pick<SagaDetails, 'state' | 'problem' | 'begunMs' | 'changedMs' | 'hasDiverged' | 'isGoingForward'>,
    Pick<SagaDetails, 'stepsOmitted' | 'hasMoreEvents' | 'overrides' | 'awaitedVersion'> {
  /** Defined if it is due, and no running process can continue it. */
  readonly stranded: { readonly cause: string; readonly advice: string } | undefined
  readonly input: Payload | undefined
  readonly result: Payload | undefined
  /** Steps in their order, then the present waits, then confirmations and compensations in theirs. */
  readonly timeline: readonly SagaEntry[]
  /** Earlier waits. The journal does not record between which steps they happened. */
  readonly waits: readonly SagaEntry[]
  readonly skippable: readonly string[]
  readonly answerable: readonly string[]
  readonly awaited: readonly string[]
}

const CONFIRMATION = '#confirm'

export function payloadOf(value: StoredValue | undefined, isAllowed: boolean): Payload | undefined {
  if (value === undefined) return undefined
  if (!isAllowed) return 'hidden'
  const { json, isCut } = value
  return { text: isCut ? json : indented(json), isCut }
}

/** Short values stay on one line, and so do those that indentation would inflate. */
export function indented(json: string): string {
  try {
    const text = JSON.stringify(JSON.parse(json), undefined, 2)
    // Parsing rounds a large number that another program has stored.
    const isExact = JSON.stringify(JSON.parse(json)) === json
    return isExact && json.length > 60 && text.length < 4 * json.length ? text : json
  } catch {
    return json
  }
}

/** Lists each field, so that no payload reaches a viewer by accident. */
export function shownSaga(details: SagaDetails, showsPayloads: boolean): ShownSaga {
  const {
    state,
    problem,
    begunMs,
    changedMs,
    hasDiverged,
    isGoingForward,
    stepsOmitted,
    hasMoreEvents,
    overrides,
    steps,
  } = details
  const events = details.events.map((event) => eventEntry(event, isGoingForward, showsPayloads))
  // The step at which the saga is stuck comes first.
  const inTurn = details.hasReturned ? steps : steps.toReversed()
  return {
    problem: errorOf(problem, showsPayloads),
    ...{ state, begunMs, changedMs, hasDiverged, isGoingForward, stepsOmitted, hasMoreEvents, overrides },
    stranded: details.stranded && explainStranded(details.stranded),
    awaitedVersion: details.awaitedVersion,
    input: payloadOf(details.input, showsPayloads),
    result: payloadOf(details.result, showsPayloads),
    timeline: [
      ...steps
        .filter(({ step }) => !step.endsWith(CONFIRMATION))
        .map((step) => stepEntry(step, details, showsPayloads)),
      ...events.filter(({ tone }) => tone === 'busy'),
      ...followUps(details),
    ],
    waits: events.filter(({ tone }) => tone !== 'busy'),
    skippable: inTurn.filter(({ maySkip }) => maySkip).map(({ step }) => step),
    answerable: inTurn.filter(({ mayAnswer }) => mayAnswer).map(({ step }) => step),
    awaited: events.filter(({ kind, tone }) => kind === 'event' && tone === 'busy').map(({ name }) => name),
  }
}

function stepEntry(
  { step, state, result, refusal, attempts }: StepDetails,
  saga: SagaDetails,
  showsPayloads: boolean,
): SagaEntry {
  const [status, tone] = ((): readonly [string, Tone] => {
    if (state === 'begun')
      return saga.isGoingForward && saga.state !== 'stuck' ? ['running', 'busy'] : ['outcome unknown', 'warn']
    if (state === 'gaveUp') return ['failed, and may have had an effect', 'bad']
    return refusal === undefined ? ['done', 'ok'] : ['failed', 'bad']
  })()
  const payload = payloadOf(result, showsPayloads)
  const error = errorOf(refusal, showsPayloads)
  return { key: `step ${step}`, name: step, kind: 'step', status, tone, attempts, error, payload }
}

/** Compensations run in reverse order, and confirmations after them. */
function followUps({ steps, state, overrides, isGoingForward, hasReturned }: SagaDetails): readonly SagaEntry[] {
  const isSkipped = (step: string): boolean => overrides.some((each) => each.action === 'skip' && each.step === step)
  // A saga that compensates confirms nothing.
  const mayConfirm = isGoingForward || hasReturned
  const confirmations = steps.filter(
    ({ step, state }) => mayConfirm && step.endsWith(CONFIRMATION) && state !== 'undone',
  )
  const compensations = steps.filter(
    (each) => !each.step.endsWith(CONFIRMATION) && (each.state === 'undone' || each.isPending || isSkipped(each.step)),
  )
  const ordered = [...compensations.reverse(), ...confirmations]
  const first = ordered.find(({ isPending }) => isPending)
  return ordered.map((each) => {
    const { step, isPending, followUps } = each
    const [status, tone] = ((): readonly [string, Tone] => {
      if (each === first) return state === 'stuck' ? ['stuck', 'bad'] : ['running', 'busy']
      if (isPending || each.state === 'due') return ['not started', 'idle']
      return isSkipped(step) ? ['skipped by an operator', 'warn'] : ['done', 'ok']
    })()
    const kind = step.endsWith(CONFIRMATION) ? 'confirmation' : 'compensation'
    return { key: `${kind} ${step}`, name: step.replace(CONFIRMATION, ''), kind, status, tone, attempts: followUps }
  })
}

/** A sleep is stored as an event whose name begins with #, and which always times out. */
function eventEntry(
  { event, state, data, dueMs }: SagaDetails['events'][number],
  isGoingForward: boolean,
  showsPayloads: boolean,
): SagaEntry {
  const kind = event.startsWith('#') ? 'sleep' : 'event'
  const entry = { key: `wait ${event}`, name: event.replace(/^#/, ''), kind } as const
  if (state === 'told') return { ...entry, status: 'received', tone: 'ok', payload: payloadOf(data, showsPayloads) }
  if (state === 'late')
    return kind === 'sleep' ? { ...entry, status: 'done', tone: 'ok' } : { ...entry, status: 'timed out', tone: 'warn' }
  return isGoingForward
    ? { ...entry, status: 'waiting', tone: 'busy', dueMs }
    : { ...entry, status: 'no longer awaited', tone: 'idle' }
}
