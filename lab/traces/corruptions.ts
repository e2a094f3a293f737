import type { Call, Results, Trace, TraceEvent } from './trace.ts'

const ANSWER = { committed: 'aborted', aborted: 'committed' } as const
const LISTING = { prepared: 'absent', absent: 'prepared' } as const
const PRESENCE = { present: 'absent', absent: 'present' } as const

/** For the calls that only read: a result that contradicts each of theirs. */
const OPPOSITES: { readonly [C in Call]?: { readonly [Result in Results[C]]?: Results[C] } } = {
  'transaction()': ANSWER,
  'outcome()': ANSWER,
  evidence: ANSWER,
  list: LISTING,
  'list for cleanup': LISTING,
  'read row': { none: 'proven abort', commit: 'none', 'no commit': 'commit', 'proven abort': 'abort' },
  'read claim': PRESENCE,
  'read watermark': { below: 'past', past: 'below' },
  inspect: PRESENCE,
}

/** Copies of an accepted trace with one wrong result. A read that overlaps a write may have either result, and is left alone. */
export function corruptionsOf(trace: Trace): readonly { readonly event: TraceEvent; readonly trace: Trace }[] {
  const writes = trace.filter(({ call }) => !(call in OPPOSITES))
  return trace.flatMap((original) => {
    const { call, start, end, result } = original
    const opposite = (OPPOSITES[call] as Record<string, Results[Call]> | undefined)?.[result ?? '']
    if (opposite === undefined || end === undefined) return []
    // The final data of the other databases contradicts these.
    const isFinal = call.endsWith('()') || call === 'inspect'
    if (!isFinal && writes.some((write) => write.start < end && start < (write.end ?? end))) return []
    const event = { ...original, result: opposite }
    return { event, trace: trace.map((each) => (each === original ? event : each)) }
  })
}
