import { THE_GUARD } from '../model/finding.ts'
import { formatList, formatTime } from '../model/format.ts'
import type { TransactionView } from '../model/pages.ts'
import { Ago, Card, Empty, ErrorNotice, Heading, ManualLink, Untrusted } from './components.tsx'
import { usePage } from './context.ts'
import { BranchDetails, Obstacles, TerminalNote } from './in-doubt.tsx'
import { Attention, OverrideForms } from './override-forms.tsx'
import { SequenceDiagram } from './sequence.tsx'

const HEADLINES = {
  committed: 'Committed',
  aborted: 'Aborted',
  preparing: 'Not decided yet',
  unknown: 'No coordinator has a record of it',
  forgotten: 'It ended long ago',
  lost: 'Its decision may be lost or in another log',
  orphan: 'Its decision is in another log',
  unsure: 'Its decision is not known here',
  noRow: 'It has no decision row',
  foreign: 'These decision tables do not know it',
  stray: 'Committed',
} as const

export function Transaction({
  txid,
  begunMs,
  decision,
  cause,
  held,
  branches,
  unseen,
  settlements,
  attention,
  acknowledged,
  error,
  sequence,
}: TransactionView) {
  const { mayOperate } = usePage().frame
  const holders = [...new Set(held.map(({ where }) => where))]
  const locks = holders.length > 0 && (
    <>
      , and <Untrusted>{formatList(holders)}</Untrusted> still {holders.length === 1 ? 'keeps' : 'keep'} locks
    </>
  )
  const heuristic = acknowledged !== undefined && (
    <>
      , but <Untrusted>{acknowledged}</Untrusted> (acknowledged)
    </>
  )
  return (
    <>
      <Heading
        title={
          <>
            {HEADLINES[decision]}
            {locks || (attention.length > 0 && ', but its data must be checked') || heuristic}
          </>
        }
      >
        Transaction <code>{txid}</code> began <Ago atMs={begunMs} />. <Untrusted>{cause}</Untrusted>
      </Heading>
      <ErrorNotice error={error} />
      {attention.length > 0 && <Attention transactions={[{ txid, lines: attention }]} isItsPage />}
      <Obstacles cards={held} unseen={unseen} />
      {decision === 'unknown' && held.length === 0 && (
        <section class="card">
          <Empty title="No commit was requested">
            The transaction may still be running, may have been rolled back, or may have written to only one database.
          </Empty>
        </section>
      )}
      {decision === 'lost' && held.length + settlements.length === 0 && (
        <section class="card">
          <Empty title="No prepared branch was found">
            The coordinators can’t tell whether it committed. Determine its outcome from your data and the application’s
            records. <ManualLink {...THE_GUARD} />
          </Empty>
        </section>
      )}
      {typeof sequence === 'object' ? (
        <Card
          title="Sequence"
          aside={<span class="quiet small">Commit requested at {formatTime(sequence.requestedAtMs)}</span>}
        >
          <SequenceDiagram sequence={sequence} decision={decision} />
        </Card>
      ) : (
        // A branch in doubt or an override matters more than a missing diagram.
        sequence !== undefined &&
        decision !== 'unknown' &&
        decision !== 'lost' &&
        held.length + attention.length + settlements.length === 0 && (
          <section class="card">
            <Empty title="No sequence was recorded">{sequence}</Empty>
          </section>
        )
      )}
      {branches.length > held.length &&
        (typeof sequence !== 'object' || held.length + settlements.length + attention.length > 0) && (
          <Card title="Branches">
            <ul class="lines">
              {branches.map(({ branch, where, state }) => (
                <li key={branch}>
                  <strong>
                    <Untrusted>{where}</Untrusted>
                  </strong>{' '}
                  (branch {branch}): {state}
                </li>
              ))}
            </ul>
          </Card>
        )}
      {held.map((card) => (
        <BranchDetails key={card.branch} card={card}>
          {mayOperate && card.orders.length > 0 ? <OverrideForms card={card} /> : undefined}
        </BranchDetails>
      ))}
      {settlements.length > 0 && (
        <Card title="Overrides">
          <ul class="lines">
            {settlements.map(({ atMs, text, by, reason }) => (
              <li key={`${atMs} ${text}`}>
                <div class="spread">
                  <strong>
                    <Untrusted>{text}</Untrusted>
                  </strong>{' '}
                  <span class="quiet small">{formatTime(atMs)}</span>
                </div>
                <p>
                  “<Untrusted>{reason}</Untrusted>”
                </p>
                <p class="quiet small">
                  By <Untrusted>{by}</Untrusted>
                </p>
              </li>
            ))}
          </ul>
        </Card>
      )}
      <TerminalNote cards={held} />
    </>
  )
}
