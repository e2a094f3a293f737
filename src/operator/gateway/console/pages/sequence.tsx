import type { ComponentChildren } from 'preact'
import { formatMs } from '../model/format.ts'
import type { TransactionView } from '../model/pages.ts'
import type { Sequence } from '../model/sequence.ts'
import { Untrusted } from './components.tsx'
import { usePage } from './context.ts'

/** A phase of a lane. Without an end, it lasts until now. */
type Span = readonly [phase: keyof typeof PHASES, fromMs: number, toMs: number | undefined]

const PHASES = {
  prepare: 'Prepare and vote',
  wait: 'Wait',
  decide: 'Write the decision',
  finish: 'Commit or roll back',
} as const

const TICKS = [0, 0.25, 0.5, 0.75, 1]

/** One lane for the leader and one for each branch, along a common time axis. */
export function SequenceDiagram({
  sequence,
  decision,
}: {
  readonly sequence: Sequence
  readonly decision: TransactionView['decision']
}) {
  const { requestedAtMs, lastVoteMs, decidedMs, lanes } = sequence
  const ageMs = usePage().nowMs - requestedAtMs
  // An abort needs no acknowledgement, so a lane without one is not still running.
  const isAborted = decision === 'aborted'
  const isRunning = decidedMs === undefined || (!isAborted && lanes.some(({ endedMs }) => endedMs === undefined))
  const times = lanes.flatMap(({ votedMs = 0, endedMs = 0 }) => [votedMs, endedMs])
  const endMs = roundUp(Math.max(decidedMs ?? 0, ...times, isRunning ? ageMs : 0))
  const lane = { endMs, nowMs: Math.max(ageMs, decidedMs ?? 0), decidedMs }
  const leader: Span[] = [['wait', 0, lastVoteMs]]
  if (lastVoteMs !== undefined) leader.push(['decide', lastVoteMs, decidedMs])
  return (
    <figure class="sequence">
      <ol>
        <Lane {...lane} name="Leader" spans={leader}>
          {decidedMs === undefined
            ? 'not decided yet'
            : `decided to ${isAborted ? 'abort' : 'commit'} at ${formatMs(decidedMs)}`}
        </Lane>
        {lanes.map((each) => (
          <Lane
            key={each.branch}
            {...lane}
            name={each.where}
            spans={spansOf(each, decidedMs, isAborted)}
            votedMs={each.votedMs}
          >
            {describe(each, decidedMs !== undefined && !isAborted)}
          </Lane>
        ))}
      </ol>
      <div class="axis" aria-hidden="true">
        {TICKS.map((share) => (
          <span key={share}>{share === 0 ? '0' : formatMs(share * endMs)}</span>
        ))}
      </div>
      <figcaption>
        {Object.entries(PHASES).map(([phase, label]) => (
          <span key={phase} class={`key block ${phase}`}>
            {label}
          </span>
        ))}
        <span class="key election">Decision</span>
      </figcaption>
    </figure>
  )
}

function spansOf(
  { votedMs, endedMs, isReadOnly }: Sequence['lanes'][number],
  decidedMs: number | undefined,
  isAborted: boolean,
): readonly Span[] {
  const spans: Span[] = [['prepare', 0, votedMs ?? decidedMs]]
  if (isReadOnly) return spans
  if (votedMs !== undefined) spans.push(['wait', votedMs, decidedMs])
  if (decidedMs !== undefined && (endedMs !== undefined || !isAborted)) spans.push(['finish', decidedMs, endedMs])
  return spans
}

function describe({ votedMs, endedMs, isReadOnly }: Sequence['lanes'][number], owesAcknowledgement: boolean): string {
  if (isReadOnly) return 'read only'
  const vote =
    votedMs === undefined ? 'no vote' : votedMs === 0 ? 'voted with the request' : `voted at ${formatMs(votedMs)}`
  if (endedMs !== undefined) return `${vote}, acknowledged at ${formatMs(endedMs)}`
  return owesAcknowledgement ? `${vote}, not acknowledged yet` : vote
}

interface LaneProps {
  readonly name: string
  readonly spans: readonly Span[]
  readonly endMs: number
  readonly nowMs: number
  readonly decidedMs: number | undefined
  readonly votedMs?: number | undefined
  readonly children: ComponentChildren
}

/** SVG, because the content security policy forbids style attributes. */
function Lane({ name, spans, endMs, nowMs, decidedMs, votedMs, children }: LaneProps) {
  const at = (ms: number): string => `${Math.min(100, (100 * ms) / endMs).toFixed(2)}%`
  return (
    <li>
      <p>
        <strong>
          <Untrusted>{name}</Untrusted>
        </strong>{' '}
        <span>{children}</span>
      </p>
      <svg height={34} aria-hidden="true">
        {TICKS.map((share) => (
          <line key={share} class="grid" x1={at(share * endMs)} x2={at(share * endMs)} y1="0" y2="100%" />
        ))}
        {spans.map(([phase, fromMs, toMs]) => {
          const [y, height] = phase === 'wait' ? [15, 4] : [9, 16]
          const width = at(Math.max(0, Math.min(endMs, toMs ?? nowMs) - fromMs))
          return (
            <rect
              key={phase}
              class={toMs === undefined ? `${phase} open` : phase}
              x={at(fromMs)}
              y={y}
              width={width}
              height={height}
              rx={2}
            />
          )
        })}
        {votedMs !== undefined && <circle class="prepare" cx={at(votedMs)} cy={17} r={5} />}
        {decidedMs !== undefined && <line class="election" x1={at(decidedMs)} x2={at(decidedMs)} y1="0" y2="100%" />}
      </svg>
    </li>
  )
}

/** The next number whose quarters are round. */
function roundUp(ms: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(ms, 0.1)))
  return [1.2, 1.6, 2, 2.4, 3.2, 4, 6, 8, 10].map((each) => each * power).find((each) => each >= ms) ?? ms
}
