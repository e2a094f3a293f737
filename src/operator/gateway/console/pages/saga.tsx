import type { ComponentChildren } from 'preact'
import { formatDuration, formatTime, pluralize } from '../model/format.ts'
import type { SagaEntry, SagaView, ShownSaga, Tone } from '../model/saga.ts'
import { Ago, Badge, Card, Empty, ErrorNotice, Heading, Notice, PayloadText, Untrusted } from './components.tsx'
import { usePage, withQuery } from './context.ts'
import { OtherActions, Retry } from './saga-actions.tsx'
import { SagaState } from './sagas.tsx'

export function Saga(view: SagaView) {
  const { journal, name, id, saga, error } = view
  const { home, frame } = usePage()
  const target = { journal, name, id }
  return (
    <>
      <Heading
        title={
          <>
            <Untrusted>{id}</Untrusted> {saga !== undefined && <SagaState state={saga.state} />}
          </>
        }
      >
        A saga named{' '}
        <a href={withQuery(`${home}sagas`, { name })}>
          <Untrusted>{name}</Untrusted>
        </a>{' '}
        in <Untrusted>{journal}</Untrusted>
      </Heading>
      <ErrorNotice error={error && `The journal can’t be read. Cause: ${error}`} />
      {saga === undefined && error === undefined && (
        <section class="card">
          <Empty title="There is no such saga">
            If it has ended, it may have been deleted after its retention time.
          </Empty>
        </section>
      )}
      {saga?.state === 'stuck' && (
        <Notice tone="bad" title="This saga is stuck.">
          <p>
            Cause: <Untrusted>{saga.problem}</Untrusted>
          </p>
          {frame.mayOperate ? (
            <Retry target={target} saga={saga} />
          ) : (
            <p class="quiet">Only an operator can retry it.</p>
          )}
        </Notice>
      )}
      {saga?.stranded !== undefined && (
        <Notice tone="bad" title="No running process can continue this saga.">
          <p>
            It waits for {saga.stranded.cause}. {saga.stranded.advice}
          </p>
        </Notice>
      )}
      {saga !== undefined && saga.awaitedVersion > 0 && saga.stranded === undefined && (
        <Notice tone="warn" title="No process is running this saga.">
          <p>It waits for a process with version {saga.awaitedVersion} or higher.</p>
        </Notice>
      )}
      {saga !== undefined && (
        <div class="split">
          <Card title="Timeline">
            <Timeline {...saga} />
          </Card>
          <div class="stack">
            {frame.mayOperate && <OtherActions target={target} saga={saga} />}
            {saga.waits.length > 0 && (
              <Card title="Earlier events and sleeps">
                <ol class="timeline unordered">
                  {saga.waits.map((entry) => (
                    <Entry key={entry.key} entry={entry} />
                  ))}
                </ol>
                {saga.hasMoreEvents && <p class="quiet small">It has more; concordat saga show lists them all.</p>}
              </Card>
            )}
            <Card title="Changes by operators">
              <Changes {...saga} />
            </Card>
          </div>
        </div>
      )}
    </>
  )
}

function Timeline({ state, problem, begunMs, changedMs, input, result, timeline, stepsOmitted }: ShownSaga) {
  const { mayOperate } = usePage().frame
  const hasEnded = state === 'done' || state === 'compensated'
  const forward = timeline.filter(({ kind }) => kind !== 'compensation' && kind !== 'confirmation')
  // A stuck saga's reason is at the top of the page.
  const reason = state === 'stuck' ? undefined : problem
  const isCompensating =
    reason !== undefined ||
    (result === undefined &&
      timeline.some(({ kind }) => kind === 'compensation') &&
      state !== 'done' &&
      problem !== undefined)
  return (
    <>
      <ol class="timeline">
        <Point tone="idle" title="Began" aside={formatTime(begunMs)}>
          <PayloadText payload={input} />
        </Point>
        {stepsOmitted > 0 && (
          <Point tone="idle" title={pluralize(stepsOmitted, 'earlier step')} aside="listed by concordat saga show" />
        )}
        {forward.map((entry) => (
          <Entry key={entry.key} entry={entry} />
        ))}
        {result !== undefined && (
          <Point tone="ok" title="Returned">
            <PayloadText payload={result} />
          </Point>
        )}
        {isCompensating && (
          <Point tone="warn" title="Began to compensate">
            {reason !== undefined && !forward.some(({ error }) => error === reason) && <p class="sentence">{reason}</p>}
          </Point>
        )}
        {timeline.slice(forward.length).map((entry) => (
          <Entry key={entry.key} entry={entry} />
        ))}
        {hasEnded && (
          <Point
            tone={state === 'done' ? 'ok' : 'idle'}
            title={state === 'done' ? 'Done' : 'Compensated'}
            aside={`after ${formatDuration(changedMs - begunMs)}`}
          />
        )}
      </ol>
      <p class="quiet small">
        {!hasEnded && (
          <>
            Last change: <Ago atMs={changedMs} />.{' '}
          </>
        )}
        The journal records the order of the steps, but not their times.
        {!mayOperate && ' Inputs, results and event data are shown only to operators.'}
      </p>
    </>
  )
}

const PREFIXES = {
  step: '',
  compensation: 'Compensate ',
  confirmation: 'Confirm ',
  event: 'Event ',
  sleep: 'Sleep ',
} as const

function Entry({
  entry: { name, kind, status, tone, attempts, error, payload, dueMs },
}: {
  readonly entry: SagaEntry
}) {
  const { nowMs } = usePage()
  const due =
    dueMs !== undefined &&
    (dueMs > nowMs ? `${kind === 'sleep' ? 'ends' : 'times out'} in ${formatDuration(dueMs - nowMs)}` : 'overdue')
  const title = (
    <>
      <span class="quiet">{PREFIXES[kind]}</span>
      {(kind !== 'sleep' || name !== 'sleep') && <Untrusted>{name}</Untrusted>} <Badge tone={tone}>{status}</Badge>
    </>
  )
  return (
    <Point
      tone={tone}
      title={title}
      aside={due || (attempts !== undefined && attempts > 1 && pluralize(attempts, 'attempt'))}
    >
      {error !== undefined && (
        <p>
          <Untrusted>{error}</Untrusted>
        </p>
      )}
      {tone === 'busy' && (attempts ?? 0) > 1 && (
        <p class="quiet small">The application’s log has the errors of the earlier attempts.</p>
      )}
      <PayloadText payload={payload} />
    </Point>
  )
}

interface PointProps {
  readonly tone: Tone
  readonly title: ComponentChildren
  readonly aside?: string | false
  readonly children?: ComponentChildren
}

function Point({ tone, title, aside, children }: PointProps) {
  return (
    <li class={`at-${tone}`}>
      <div class="spread">
        <strong>{title}</strong> <span class="quiet small">{aside}</span>
      </div>
      {children}
    </li>
  )
}

const CHANGES = {
  retry: 'retried it',
  cancel: 'cancelled it',
  skip: 'skipped',
  answer: 'set the result of',
  tell: 'sent the event',
} as const

function Changes({ overrides }: ShownSaga) {
  if (overrides.length === 0) return <p class="quiet">None</p>
  return (
    <ul class="lines">
      {overrides.map(({ atMs, step, action, by, reason }) => (
        <li key={`${atMs} ${step}`}>
          <strong>
            <Untrusted>{by}</Untrusted>
          </strong>{' '}
          {CHANGES[action] ?? action} <Untrusted>{step}</Untrusted>{' '}
          <span class="quiet">
            <Ago atMs={atMs} />
          </span>
          <p>
            “<Untrusted>{reason}</Untrusted>”
          </p>
        </li>
      ))}
    </ul>
  )
}
