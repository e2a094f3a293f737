import { formatCount, formatDuration } from '../model/format.ts'
import type { Tone } from '../model/saga.ts'
import { type ListedSaga, SAGA_STATES, type SagasView } from '../model/sagas.ts'
import { Ago, Badge, Card, Command, Empty, Heading, NoTables, Notice, UnreadNotices, Untrusted } from './components.tsx'
import { usePage, withQuery } from './context.ts'
import { type Column, Table } from './table.tsx'

type State = ListedSaga['state']

/** The journal and the CLI call the state of a compensating saga `turning`. */
const STATES: Readonly<Record<State, readonly [label: string, Tone]>> = {
  stuck: ['Stuck', 'bad'],
  running: ['Running', 'busy'],
  waiting: ['Waiting', 'idle'],
  turning: ['Compensating', 'warn'],
  done: ['Done', 'ok'],
  compensated: ['Compensated', 'idle'],
}

export function SagaState({ state }: { readonly state: State }) {
  const [label, tone] = STATES[state] ?? [state, 'idle']
  return <Badge tone={tone}>{label.toLowerCase()}</Badge>
}

export function Sagas(view: SagasView) {
  const { databases, hasJournal, unread, filter, counts, stuck, sagas, next, indexes } = view
  const { home } = usePage()
  const { after, ...asked } = filter
  const stuckCount = counts
    .filter(({ name }) => name === (filter.name ?? name))
    .reduce((sum, { states }) => sum + (states.stuck ?? 0), 0)
  const isFiltered = Object.values(asked).some((value) => value !== undefined)
  return (
    <>
      <Heading title="Sagas" manual={{ text: 'Sagas', path: 'guides/sagas.md' }}>
        A saga runs in steps, continues after a crash, and compensates after a permanent failure.
      </Heading>
      <UnreadNotices unread={unread} effect="its sagas are not shown" />
      {!hasJournal && unread.length === 0 && <NoTables what="saga journal" databases={databases} />}
      {stuck.length > 0 && (
        <Card
          title={<span class="bad">Stuck</span>}
          aside={
            stuckCount > stuck.length && (
              <a href={withQuery(`${home}sagas`, { name: filter.name, state: 'stuck' })}>
                Show all {formatCount(stuckCount)}
              </a>
            )
          }
        >
          <SagaTable label="Stuck sagas" sagas={stuck} />
        </Card>
      )}
      {counts.length > 0 && <Counts counts={counts} />}
      {sagas !== undefined && (
        <Card title={filter.id === undefined ? 'Newest first' : 'By id'} aside={<Filter {...view} />}>
          {sagas.length > 0 ? (
            <SagaTable label="Sagas" sagas={sagas} />
          ) : isFiltered || after !== undefined ? (
            <Empty title="No saga matches">
              <a href={`${home}sagas`}>Show all sagas</a>
            </Empty>
          ) : (
            <Empty title={stuck.length > 0 ? 'No other sagas' : 'No sagas yet'} />
          )}
          {(after ?? next) !== undefined && (
            <nav class="pager" aria-label="Pages of the list">
              {after !== undefined && (
                <a class="button" href={withQuery(`${home}sagas`, asked)}>
                  First page
                </a>
              )}
              {next !== undefined && (
                <a
                  class="button"
                  href={withQuery(`${home}sagas`, {
                    ...asked,
                    afterName: next.name,
                    afterId: next.id,
                    afterMs: next.begunMs,
                  })}
                >
                  Next page
                </a>
              )}
            </nav>
          )}
        </Card>
      )}
      {indexes.map(({ database, statement }) => (
        <Notice key={statement + database} tone="busy" title="An optional index makes this page faster.">
          <p>
            Without it, each list scans the whole table in <Untrusted>{database}</Untrusted>, so the page updates less
            often.
          </p>
          <Command text={statement} />
        </Notice>
      ))}
    </>
  )
}

function Counts({ counts }: Pick<SagasView, 'counts'>) {
  const { home } = usePage()
  const columns = SAGA_STATES.map(
    (state): Column<SagasView['counts'][number]> => ({
      head: STATES[state][0],
      kind: 'number',
      cell: ({ name, states: { [state]: count } }) =>
        count === undefined ? (
          <span title="Counting">…</span>
        ) : (
          count > 0 && (
            <a class={state === 'stuck' ? 'bad' : undefined} href={withQuery(`${home}sagas`, { name, state })}>
              {formatCount(count)}
            </a>
          )
        ),
    }),
  )
  return (
    <Card title="By name and state">
      <Table
        label="Sagas by name and state"
        rows={counts}
        keyOf={({ name }) => name}
        columns={[
          {
            head: 'Name',
            cell: ({ name }) => (
              <a href={withQuery(`${home}sagas`, { name })}>
                <Untrusted>{name}</Untrusted>
              </a>
            ),
          },
          ...columns,
        ]}
      />
    </Card>
  )
}

/** The fields have no `value`, so that an update does not undo what the user has entered. */
function Filter({ filter, counts }: SagasView) {
  const names = new Set([...counts.map(({ name }) => name), ...(filter.name === undefined ? [] : [filter.name])])
  return (
    <form class="filter" action={`${usePage().home}sagas`} method="get">
      <select name="name" aria-label="Name">
        <option value="">All names</option>
        {[...names].map((name) => (
          <option key={name} value={name} selected={name === filter.name}>
            {name}
          </option>
        ))}
      </select>
      <select name="state" aria-label="State">
        <option value="">All states</option>
        {SAGA_STATES.map((state) => (
          <option key={state} value={state} selected={state === filter.state}>
            {STATES[state][0]}
          </option>
        ))}
      </select>
      <input
        type="search"
        name="id"
        aria-label="Id begins with"
        placeholder="Id begins with"
        defaultValue={filter.id}
        autocomplete="off"
      />
      <button type="submit">Filter</button>
    </form>
  )
}

function SagaTable({ label, sagas }: { readonly label: string; readonly sagas: readonly ListedSaga[] }) {
  const { home, nowMs } = usePage()
  const durationOf = ({ state, begunMs, changedMs }: ListedSaga): string =>
    formatDuration((state === 'done' || state === 'compensated' ? changedMs : nowMs) - begunMs)
  return (
    <Table
      label={label}
      rows={sagas}
      keyOf={({ journal, name, id }) => JSON.stringify([journal, name, id])}
      isMoving
      columns={[
        {
          head: 'Id',
          cell: ({ journal, name, id }) => (
            <a href={withQuery(`${home}saga`, { journal, name, id })}>
              <Untrusted>{id}</Untrusted>
            </a>
          ),
        },
        { head: 'State', kind: 'state', cell: ({ state }) => <SagaState state={state} /> },
        { head: 'Name', cell: ({ name }) => <Untrusted>{name}</Untrusted> },
        { head: 'Reason', kind: 'wide', cell: ({ problem }) => problem && <Untrusted>{problem}</Untrusted> },
        { head: 'Began', kind: 'number', cell: ({ begunMs }) => <Ago atMs={begunMs} /> },
        sagas.some(({ state }) => state !== 'stuck') && { head: 'Duration', kind: 'number', cell: durationOf },
      ]}
    />
  )
}
