import { formatBytes, formatDuration, formatTime } from '../model/format.ts'
import type { FleetView, OverridesView } from '../model/pages.ts'
import { Ago, Badge, Card, Empty, ErrorNotice, Heading, TransactionLink, Untrusted } from './components.tsx'
import { usePage } from './context.ts'
import { FleetPicture } from './fleet-picture.tsx'
import { Acknowledge } from './override-forms.tsx'
import { Table } from './table.tsx'

export function Fleet(view: FleetView) {
  const { nodes, elections, isOnEtcd, error } = view
  const { nowMs } = usePage()
  return (
    <>
      <Heading title="Fleet" manual={{ text: 'How a commit works', path: 'concepts/commit.md' }}>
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
              {nodes.map(
                ({ node, error: why }) =>
                  why !== undefined && (
                    <p key={node} class="quiet small">
                      Node {node}: <Untrusted>{why}</Untrusted>
                    </p>
                  ),
              )}
            </Card>
            <Card title="Leader changes">
              {elections === undefined || elections.length === 0 ? (
                <Empty title="None recorded">
                  {elections === undefined &&
                    'The coordinators run an older release, or their configuration has no http.listen.'}
                </Empty>
              ) : (
                <ul class="lines">
                  {elections.map(({ term, node, atMs }) => (
                    <li key={term} class="spread">
                      <span>
                        <strong>Node {node}</strong> won term {term}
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
        The branches that operators have ended manually, as the coordinators’ log records them.
      </Heading>
      <ErrorNotice error={error} />
      {error === undefined && entries.length === 0 && (
        <section class="card">
          <Empty title="No operator has ended a branch" />
        </section>
      )}
      {entries.map(({ txid, atMs, text, reason, evidence, needsAttention }) => (
        <Card
          key={`${atMs} ${txid} ${text}`}
          title={<span class="sentence">{text}</span>}
          aside={needsAttention && <Badge tone="bad">not as decided</Badge>}
        >
          <dl>
            <dt>Transaction</dt>
            <dd>
              <TransactionLink txid={txid} />
            </dd>
            <dt>Time</dt>
            <dd>{formatTime(atMs)}</dd>
            <dt>Reason</dt>
            <dd>
              <Untrusted>{reason}</Untrusted>
            </dd>
          </dl>
          {evidence !== '' && (
            <details>
              <summary>What was known</summary>
              <pre dir="ltr">{evidence}</pre>
            </details>
          )}
          {needsAttention && <p>Correct the data, then acknowledge it.</p>}
          {needsAttention && mayOperate && <Acknowledge txid={txid} />}
        </Card>
      ))}
    </>
  )
}
