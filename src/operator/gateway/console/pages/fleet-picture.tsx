import type { ComponentChildren } from 'preact'
import { formatCount, formatDuration, pluralize } from '../model/format.ts'
import type { FleetView } from '../model/pages.ts'
import type { NodeRow, ResourceRow } from '../model/rows.ts'
import type { Tone } from '../model/saga.ts'
import { Badge, Untrusted } from './components.tsx'
import { usePage } from './context.ts'
import { ResourceState } from './overview.tsx'

const TONES: Readonly<Record<NodeRow['role'], Tone>> = {
  leader: 'ok',
  follower: 'busy',
  learner: 'idle',
  candidate: 'warn',
  removed: 'warn',
  down: 'bad',
}
const LOG_CELLS = 14
const DOTS_MAX = 12
/** More participants than this wrap, and get no lines. */
const ROW_MAX = 7

/** The coordinators in a fixed order, so that the leadership visibly moves; and below them what they decide for. */
export function FleetPicture({ nodes, places, isOnEtcd, isEtcdFull }: FleetView) {
  const leader = nodes.findIndex(({ role }) => role === 'leader')
  const from = centreOf(leader, nodes.length)
  const isRow = places.length <= ROW_MAX
  return (
    <figure class="card picture">
      <figcaption>
        {isEtcdFull ? (
          <Badge tone="bad">etcd is full: nothing can be decided</Badge>
        ) : leader === -1 ? (
          <Badge tone="bad">No leader: nothing can be decided</Badge>
        ) : nodes[leader]!.problem === 'diskFull' ? (
          <Badge tone="bad">The leader refuses new transactions</Badge>
        ) : (
          <span class="quiet">
            Node {nodes[leader]!.node} is the leader{!isOnEtcd && ` of term ${nodes[leader]!.term}`}
          </span>
        )}
      </figcaption>
      {isOnEtcd && (
        <p class="store">
          <strong>etcd</strong> <span class="quiet">stores the log</span>
          {leader === -1 && !isEtcdFull && <span class="bad">Check that it is reachable</span>}
        </p>
      )}
      <Wires kind="replication">
        {leader !== -1 && isOnEtcd && (
          <path class={isEtcdFull ? 'cut' : undefined} d={`M${from} 40C${from} 14 50 26 50 0`} />
        )}
        {leader !== -1 &&
          !isOnEtcd &&
          nodes.map(({ node, role }, at) => {
            const to = centreOf(at, nodes.length)
            const top = 40 - Math.min(52, 26 + Math.abs(to - from) / 2)
            return (
              at !== leader &&
              role !== 'removed' && (
                <path
                  key={node}
                  class={role === 'down' ? 'cut' : undefined}
                  d={`M${from} 40C${from} ${top} ${to} ${top} ${to} 40`}
                />
              )
            )
          })}
      </Wires>
      <ul class="nodes" aria-label="Coordinators">
        {nodes.map((row) => (
          <Node key={row.address} {...row} isOnEtcd={isOnEtcd} />
        ))}
      </ul>
      {places.length > 0 && (
        <>
          <Wires kind="delivery">
            {leader !== -1 &&
              isRow &&
              places.map(({ name, state }, at) => {
                const to = centreOf(at, places.length)
                return (
                  <path
                    key={name}
                    class={state === 'unreadable' ? 'cut' : undefined}
                    d={`M${from} 0C${from} 26 ${to} 14 ${to} 40`}
                  />
                )
              })}
          </Wires>
          <ul class={isRow ? 'places' : 'places wrapped'} aria-label="Databases and services">
            {places.map((row) => (
              <Place key={`${row.kind} ${row.name}`} {...row} />
            ))}
          </ul>
          <p class="legend">
            <span class="key dot young">Prepared branch</span>
            <span class="key dot old">In doubt for more than 1 s</span>
          </p>
        </>
      )}
    </figure>
  )
}

/** The centre of one of `count` equal columns, in percent. */
function centreOf(at: number, count: number): number {
  return Math.round((1_000 * (at + 0.5)) / count) / 10
}

function Wires({ kind, children }: { readonly kind: string; readonly children: ComponentChildren }) {
  return (
    <svg class={`wires ${kind}`} viewBox="0 0 100 40" preserveAspectRatio="none" aria-hidden="true">
      {children}
    </svg>
  )
}

export function Role({ role }: Pick<NodeRow, 'role'>) {
  return <Badge tone={TONES[role]}>{role}</Badge>
}

function Node({
  node,
  role,
  term,
  lastIndex,
  lag,
  problem,
  lastSeenMs,
  isOnEtcd,
}: NodeRow & Pick<FleetView, 'isOnEtcd'>) {
  const { nowMs, home } = usePage()
  // Each missing cell doubles the lag, so that both a few entries and many thousands are visible.
  const filled = lag === undefined ? 0 : Math.max(1, LOG_CELLS - Math.ceil(Math.log2(lag + 1)))
  const seen = lastSeenMs === undefined ? 'no answer' : `last seen ${formatDuration(nowMs - lastSeenMs)} ago`
  return (
    <li>
      <div class={`node ${role}`}>
        <strong>Node {node}</strong> <Role role={role} />{' '}
        {role === 'down' ? <span class="quiet">{seen}</span> : !isOnEtcd && <span class="quiet">term {term}</span>}{' '}
        {/* A coordinator on etcd has no log of its own. */}
        {!isOnEtcd && (
          <>
            <span class="log" aria-hidden="true">
              {Array.from({ length: LOG_CELLS }, (_, at) => (
                <i key={at} class={at < filled ? 'filled' : undefined} />
              ))}
            </span>
            <span class="position">
              <span>{lastIndex === undefined ? 'log unknown' : `entry ${formatCount(lastIndex)}`}</span>{' '}
              {lag !== undefined && role !== 'leader' && <span class="quiet">lag {formatCount(lag)}</span>}
            </span>
          </>
        )}
        {problem !== undefined && (
          <a class="bad" href={home}>
            {problem === 'diskFull' ? 'Disk full' : 'Has a problem'}
          </a>
        )}
      </div>
    </li>
  )
}

function Place(row: ResourceRow) {
  const { name, prepared = 0, old } = row
  const count = Math.max(prepared, old)
  const text =
    old > 0 ? pluralize(old, 'branch') : row.prepared === undefined ? 'not known' : `${formatCount(count)} prepared`
  return (
    <li>
      <a class="place" href={`${usePage().home}in-doubt`}>
        <strong>
          <Untrusted>{name}</Untrusted>
        </strong>{' '}
        <ResourceState {...row} />{' '}
        <span class="dots" aria-hidden="true">
          {Array.from({ length: Math.min(DOTS_MAX, count) }, (_, at) => (
            <i key={at} class={at < old ? 'old' : 'young'} />
          ))}
        </span>
        <span class="quiet">{text}</span>
      </a>
    </li>
  )
}
