import { causeLabel } from '../model/causes.ts'
import { formatCount, formatMs } from '../model/format.ts'
import type { TransactionsView } from '../model/pages.ts'
import { Ago, Badge, Card, Empty, ErrorNotice, Heading, Segments, TransactionLink, Untrusted } from './components.tsx'
import { usePage, withQuery } from './context.ts'
import { Table } from './table.tsx'

const LABELS = { recent: 'Recent', slow: 'Slow', aborted: 'Aborted' } as const

export function Transactions({ show, filter, rows, causes, limits, error }: TransactionsView) {
  const { home, frame } = usePage()
  const links = Object.entries(LABELS).map(([kind, text]) => ({
    text,
    path: `transactions?show=${kind}`,
    isCurrent: kind === show,
  }))
  return (
    <>
      <Heading title="Transactions" manual={{ text: 'Transactions', path: 'guides/transactions.md' }}>
        Find a transaction without knowing its txid.
      </Heading>
      <Segments label="Kind of transactions" links={links} />
      <ErrorNotice error={error} />
      {causes.length > 0 && (
        <Card title="By reason and participant">
          <Table
            label="By reason and participant"
            rows={causes}
            keyOf={({ reason, participant }) => `${reason} ${participant}`}
            isMoving
            columns={[
              {
                head: 'Reason',
                cell: ({ reason, participant }) => (
                  <a href={withQuery(`${home}transactions`, { show, reason, participant })}>{causeLabel(reason)}</a>
                ),
              },
              { head: 'Participant', cell: ({ participant }) => participant && <Untrusted>{participant}</Untrusted> },
              { head: 'Transactions', kind: 'number', cell: ({ count }) => formatCount(count) },
              { head: 'Latest', kind: 'number', cell: ({ lastMs }) => <Ago atMs={lastMs} /> },
            ]}
          />
        </Card>
      )}
      {rows === undefined && error === undefined && (
        <section class="card">
          <Empty title="Not recorded without a fleet">{limits}</Empty>
        </section>
      )}
      {rows !== undefined && (
        <Card
          title={filter === undefined ? `${LABELS[show]} transactions` : <Cause {...filter} />}
          aside={filter !== undefined && <a href={`${home}transactions?show=${show}`}>Show all</a>}
        >
          {rows.length === 0 ? (
            <Empty title={`No ${show} transactions`} />
          ) : (
            <Table
              label={`${LABELS[show]} transactions`}
              rows={rows}
              keyOf={({ txid }) => txid}
              isMoving
              columns={[
                { head: 'Transaction', cell: ({ txid }) => <TransactionLink txid={txid} /> },
                show === 'recent' && {
                  head: 'Outcome',
                  kind: 'state',
                  cell: ({ outcome }) => <Badge tone={outcome === 'committed' ? 'ok' : 'warn'}>{outcome}</Badge>,
                },
                {
                  head: 'Participants',
                  kind: 'wide',
                  cell: ({ participants }) =>
                    participants.length > 0 && <Untrusted>{participants.join(', ')}</Untrusted>,
                },
                show !== 'recent' && {
                  head: 'Reason',
                  kind: 'wide',
                  cell: ({ cause }) => cause && <Cause {...cause} />,
                },
                frame.hasFleet && {
                  head: 'Decision',
                  kind: 'number',
                  cell: ({ decidedMs }) => decidedMs !== undefined && formatMs(decidedMs),
                },
                frame.hasFleet &&
                  show !== 'aborted' && {
                    head: 'Total',
                    kind: 'number',
                    cell: ({ totalMs }) => totalMs !== undefined && formatMs(totalMs),
                  },
                { head: 'When', kind: 'number', cell: ({ atMs }) => <Ago atMs={atMs} /> },
              ]}
            />
          )}
        </Card>
      )}
      {rows !== undefined && <p class="quiet small">{limits}</p>}
    </>
  )
}

function Cause({ reason, participant }: NonNullable<TransactionsView['filter']>) {
  return (
    <>
      {causeLabel(reason)}
      {participant !== undefined && (
        <>
          : <Untrusted>{participant}</Untrusted>
        </>
      )}
    </>
  )
}
