import { checkHistory, type History, HistoryRecorder, type Operation, verdictText } from '../../history/index.ts'
import type { Call } from '../journal.ts'
import type { Audit } from './checks.ts'

export type ListCall = Call<readonly Operation[], readonly Operation[]>

const TYPES = { ok: 'ok', fail: 'fail', unknown: 'info', killed: 'info' } as const

/** @param finalReads of every list after the run, so that no append stays unobserved */
export function historyOf(calls: readonly ListCall[], finalReads: readonly Operation[]): History {
  const lastUs = calls.reduce((last, { startUs, endUs = startUs }) => Math.max(last, endUs), 0)
  const client = calls.reduce((next, call) => Math.max(next, call.client + 1), 0)
  const input = finalReads.map(({ key }): Operation => ({ kind: 'read', key, list: undefined }))
  const all: readonly ListCall[] = [
    ...calls,
    { client, input, startUs: lastUs, endUs: lastUs, answer: 'ok', output: finalReads },
  ]
  const events = all.flatMap((call) => [
    { call, us: call.startUs, isStart: true },
    { call, us: call.endUs ?? lastUs, isStart: false },
  ])
  const recorder = new HistoryRecorder(client + 1)
  for (const { call, us, isStart } of events.sort((a, b) => a.us - b.us)) {
    if (isStart) recorder.invoke(call.client, us * 1_000, call.input)
    else recorder.complete(call.client, us * 1_000, TYPES[call.answer], call.output)
  }
  return recorder.events
}

export function checkLists(history: History): Audit {
  const verdict = checkHistory(history)
  const { ok, keys, appends, appendsUnobserved, reads, infoObserved } = verdict.size
  const anomalies = Object.values(verdict.counts).reduce((sum, count) => sum + count, 0)
  const violations = Math.max(anomalies, appendsUnobserved)
  const examples = violations === 0 ? [] : [verdictText({ ...verdict, anomalies: verdict.anomalies.slice(0, 1) })]
  return {
    // The final reads are not the application's.
    checks: [{ name: 'serializable', examined: ok - 1, violations, examples }],
    facts: [
      ['lists', keys],
      ['committed appends', appends],
      ['committed reads, including a last one of each list', reads],
      ['transactions without a definite answer whose appends were read', infoObserved],
    ],
  }
}
