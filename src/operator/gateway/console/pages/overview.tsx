import type { ComponentChildren } from 'preact'
import type { Finding } from '../model/finding.ts'
import { formatCount, formatDuration, formatMs, pluralize } from '../model/format.ts'
import type { OverviewView } from '../model/pages.ts'
import type { ResourceRow } from '../model/rows.ts'
import { ChartCards } from './charts.tsx'
import { Badge, Card, ManualLink, Untrusted } from './components.tsx'
import { usePage } from './context.ts'
import { ApprovalList } from './override-forms.tsx'
import { Table } from './table.tsx'

export function Overview(view: OverviewView) {
  const { findings, approvals, places, charts, limits } = view
  return (
    <>
      <h1 class="unseen">Overview</h1>
      <FindingList findings={findings} />
      <ApprovalList approvals={approvals} />
      <Tiles {...view} />
      {charts !== undefined && <ChartCards charts={charts} />}
      {limits !== undefined && (
        <p class="quiet small">
          <Untrusted>{limits}</Untrusted>
        </p>
      )}
      {places.length > 0 && <ResourceTable places={places} />}
    </>
  )
}

const LEVELS = { bad: 'Critical: ', warn: 'Warning: ', ok: '' } as const

function FindingList({ findings }: { readonly findings: readonly Finding[] }) {
  const { home, nowMs } = usePage()
  return (
    <ul class="findings" aria-live="polite">
      {findings.map(({ level, text, sinceMs, advice, link, manual }) => (
        <li key={text} class={`notice ${level}`}>
          <div>
            <strong>
              <span class="unseen">{LEVELS[level]}</span>
              <Untrusted>{text}</Untrusted>
              {/* Screen readers announce what is new, and not each second. */}
              {sinceMs !== undefined && (
                <>
                  {' '}
                  <span class="unbroken" aria-live="off">
                    Oldest: {formatDuration(nowMs - sinceMs)}.
                  </span>
                </>
              )}
            </strong>
            {(advice ?? manual) !== undefined && (
              <p>
                <Untrusted>{advice}</Untrusted> {manual !== undefined && <ManualLink {...manual} />}
              </p>
            )}
          </div>
          {link !== undefined && (
            <a class="button" href={`${home}${link.path}`}>
              {link.text}
            </a>
          )}
        </li>
      ))}
    </ul>
  )
}

function Tiles({ rates, inDoubt, fleet, sagas, messages, charts }: OverviewView) {
  const hasTransactions = fleet !== undefined || charts !== undefined
  const perSecond = rates && (rates.perSecond < 10 ? rates.perSecond : formatCount(Math.round(rates.perSecond)))
  return (
    <div class="tiles">
      {hasTransactions && (
        <Tile
          label={fleet === undefined ? 'Commits per second' : 'Decisions per second'}
          value={perSecond}
          path="transactions"
        >
          {fleet !== undefined && rates !== undefined
            ? `${(rates.abortedShare * 100).toFixed(1)} % aborted`
            : 'last minute'}
        </Tile>
      )}
      {fleet !== undefined && (
        <Tile
          label="Decision latency"
          value={rates?.p99Ms === undefined ? undefined : formatMs(rates.p99Ms)}
          path="transactions?show=slow"
        >
          p99, last minute
        </Tile>
      )}
      {hasTransactions && (
        <Tile label="Branches in doubt" value={inDoubt} path="in-doubt" isAlarming={Boolean(inDoubt)}>
          {inDoubt === undefined ? 'not known' : 'for more than 1 s'}
        </Tile>
      )}
      {sagas !== undefined && (
        <Tile label="Open sagas" value={formatCount(sagas.open)} path="sagas" isAlarming={sagas.stuck > 0}>
          {sagas.stuck === 0 ? 'none stuck' : `${formatCount(sagas.stuck)} stuck`}
        </Tile>
      )}
      {messages !== undefined && (
        <Tile label="Pending messages" value={formatCount(messages.pending)} path="messages">
          in {pluralize(messages.outboxes, 'outbox', 'outboxes')}
        </Tile>
      )}
      {fleet !== undefined && (
        <Tile
          label="Coordinators up"
          value={fleet.size === 0 ? undefined : `${fleet.up} of ${fleet.size}`}
          path="fleet"
          isAlarming={fleet.up < fleet.size || fleet.leader === undefined}
        >
          {fleet.leader === undefined ? 'no leader' : `leader: node ${fleet.leader}`}
        </Tile>
      )}
    </div>
  )
}

interface TileProps {
  readonly label: string
  readonly value: string | number | undefined
  readonly path: string
  readonly isAlarming?: boolean
  readonly children: ComponentChildren
}

function Tile({ label, value, path, isAlarming, children }: TileProps) {
  return (
    <a class="tile" href={`${usePage().home}${path}`}>
      <span>{label}</span> <strong>{value ?? '–'}</strong>{' '}
      <small class={isAlarming ? 'warn' : undefined}>{children}</small>
    </a>
  )
}

const KINDS: Readonly<Record<string, string>> = {
  mongodb: 'MongoDB',
  postgres: 'PostgreSQL',
  mysql: 'MySQL or MariaDB',
  service: 'HTTP service',
  participant: 'Service or store',
  unconfigured: 'Not configured',
}

export function ResourceState({ state, old, instances }: ResourceRow) {
  if (state === 'unreadable') return <Badge tone="bad">unreadable</Badge>
  if (state === 'recoveryFails') return <Badge tone="bad">recovery fails</Badge>
  if (old > 0) return <Badge tone="warn">in doubt</Badge>
  return <Badge tone="ok">{(instances ?? 0) > 1 ? `${instances} up` : 'up'}</Badge>
}

function ResourceTable({ places }: { readonly places: readonly ResourceRow[] }) {
  const { nowMs, frame } = usePage()
  return (
    <Card
      title={frame.hasFleet || places.some(({ kind }) => kind === 'service') ? 'Databases and services' : 'Databases'}
    >
      <Table
        label="Databases and services"
        rows={places}
        keyOf={({ kind, name }) => `${kind} ${name}`}
        columns={[
          { head: 'Name', cell: ({ name }) => <Untrusted>{name}</Untrusted> },
          { head: 'State', kind: 'state', cell: (row) => <ResourceState {...row} /> },
          { head: 'Kind', cell: ({ kind }) => KINDS[kind] ?? kind },
          { head: 'Prepared', kind: 'number', cell: ({ prepared }) => prepared ?? 'unknown' },
          {
            head: 'Oldest',
            kind: 'number',
            cell: ({ oldestSinceMs }) => oldestSinceMs && formatDuration(nowMs - oldestSinceMs),
          },
          { head: 'Blocked sessions', kind: 'number', cell: ({ waiting }) => waiting > 0 && waiting },
          {
            head: 'Free slots',
            kind: 'number',
            cell: ({ slots }) => slots !== undefined && slots.max > 0 && `${slots.max - slots.used} of ${slots.max}`,
          },
        ]}
      />
    </Card>
  )
}
