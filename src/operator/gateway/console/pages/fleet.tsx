import { formatBytes, formatDuration, formatList, formatTime } from '../model/format.ts'
import type { FleetView, OverridesView } from '../model/pages.ts'
import {
  Ago,
  Badge,
  Card,
  Empty,
  ErrorNotice,
  Heading,
  PayloadText,
  TransactionLink,
  Untrusted,
} from './components.tsx'
import { usePage } from './context.ts'
import { FleetPicture, Role } from './fleet-picture.tsx'
import { Acknowledge } from './override-forms.tsx'
import { Table } from './table.tsx'

const ROLE_NOTES = {
  learner: 'A learner receives the log, but does not vote until it is promoted.',
  removed: 'A removed node is no longer a member. Stop its process.',
} as const

export function Fleet(view: FleetView) {
  const { nodes, elections, isOnEtcd, error } = view
  const { nowMs } = usePage()
  return (
    <>
      <Heading
        title="Fleet"
        manual={
          isOnEtcd
            ? { text: 'The log in etcd', path: 'operating/etcd.md' }
            : { text: 'How a commit works', path: 'concepts/commit.md' }
        }
      >
        The leader writes each decision to {isOnEtcd ? 'etcd' : 'a majority of the coordinators’ logs'}. If it dies,
        another coordinator is elected, and ends the branches that were left in doubt.
      </Heading>
      <ErrorNotice error={error} />
      {nodes.length > 0 && (
        <>
          <FleetPicture {...view} />
          <div class="split">
            <Card title="Processes">
              <Table
                label="Coordinators"
                rows={nodes}
                keyOf={({ address }) => address}
                columns={[
                  { head: 'Node', cell: ({ node }) => `Node ${node}` },
                  { head: 'Role', kind: 'state', cell: (row) => <Role {...row} /> },
                  { head: 'Address', cell: ({ address }) => <Untrusted>{address}</Untrusted> },
                  { head: 'Release', cell: ({ version }) => version },
                  {
                    head: 'Uptime',
                    kind: 'number',
                    cell: ({ upSinceMs }) => upSinceMs && formatDuration(nowMs - upSinceMs),
                  },
                  {
                    head: 'Memory',
                    kind: 'number',
                    cell: ({ memoryBytes }) => memoryBytes !== undefined && formatBytes(memoryBytes),
                  },
                  !isOnEtcd && {
                    head: 'Log size',
                    kind: 'number',
                    cell: ({ logBytes }) => logBytes !== undefined && formatBytes(logBytes),
                  },
                ]}
              />
              {Object.entries(ROLE_NOTES).map(
                ([role, note]) =>
                  nodes.some((each) => each.role === role) && (
                    <p key={role} class="quiet small">
                      {note}
                    </p>
                  ),
              )}
              {[...new Set(nodes.flatMap(({ error: why }) => why ?? []))].map((why) => {
                const ids = nodes.filter((each) => each.error === why).map(({ node }) => node)
                return (
                  <p key={why} class="quiet small">
                    {ids.length === 1 ? 'Node' : 'Nodes'} {formatList(ids)}: <Untrusted>{why}</Untrusted>
                  </p>
                )
              })}
            </Card>
            <Card title="Leader changes">
              {elections === undefined || elections.length === 0 ? (
                <Empty title="None recorded">
                  {elections === undefined && 'The configuration of the coordinators has no http.listen.'}
                </Empty>
              ) : (
                <ul class="lines">
                  {elections.map(({ term, node, atMs }) => (
                    <li key={term} class="spread">
                      <span>
                        <strong>Node {node}</strong> {isOnEtcd ? 'took over at revision' : 'won term'} {term}
                      </span>
                      <span class="quiet">
                        <Ago atMs={atMs} />
                      </span>
                    </li>
                  ))}
                </ul>
              )}
            </Card>
          </div>
        </>
      )}
    </>
  )
}

export function Overrides({ entries, error }: OverridesView) {
  const { mayOperate } = usePage().frame
  return (
    <>
      <Heading title="Overrides" manual={{ text: 'Incidents', path: 'operating/incidents.md' }}>
        The branches that operators have ended manually or acknowledged, as the coordinators’ log records them.
      </Heading>
      <ErrorNotice error={error} />
      {error === undefined && entries.length === 0 && (
        <section class="card">
          <Empty title="No operator has ended a branch" />
        </section>
      )}
      {entries.map(({ txid, atMs, text, by, reason, evidence, needsAttention }) => (
        <Card
          key={`${atMs} ${txid} ${text}`}
          title={<Untrusted>{text}</Untrusted>}
          aside={needsAttention && <Badge tone="bad">not acknowledged</Badge>}
        >
          <dl>
            <dt>Transaction</dt>
            <dd>
              <TransactionLink txid={txid} />
            </dd>
            <dt>Time</dt>
            <dd>{formatTime(atMs)}</dd>
            <dt>By</dt>
            <dd>
              <Untrusted>{by}</Untrusted>
            </dd>
            <dt>Reason</dt>
            <dd>
              <Untrusted>{reason}</Untrusted>
            </dd>
          </dl>
          {evidence !== '' && (
            <details>
              <summary>What was known</summary>
              <PayloadText payload={{ text: evidence, isCut: false }} />
            </details>
          )}
          {needsAttention && <p>Check the data and correct it. It is reported until an operator acknowledges it.</p>}
          {needsAttention && mayOperate && <Acknowledge txid={txid} />}
        </Card>
      ))}
    </>
  )
}
