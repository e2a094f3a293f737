import type { ComponentChildren } from 'preact'
import type { BranchCard } from '../model/branch-card.ts'
import { formatDuration, pluralize } from '../model/format.ts'
import type { InDoubtView } from '../model/pages.ts'
import { Badge, Command, Empty, ErrorNotice, Heading, Notice, TransactionLink, Untrusted } from './components.tsx'
import { usePage } from './context.ts'
import { Attention } from './override-forms.tsx'

export function InDoubt({ error, caveat, old, young, more, unseen, attention }: InDoubtView) {
  const { home, frame } = usePage()
  return (
    <>
      <Heading title="In doubt" manual={{ text: 'Incidents', path: 'operating/incidents.md' }}>
        A branch in doubt is prepared, and keeps its locks until its transaction’s decision is carried out.
      </Heading>
      <ErrorNotice error={error ?? caveat} />
      <Obstacles cards={old} unseen={unseen} />
      {error === undefined && old.length + attention.length === 0 && (
        <section class="card">
          <Empty
            title={
              unseen.length === 0
                ? 'Nothing is in doubt for longer than a second'
                : 'Nothing is in doubt for long in the databases and services that can be read'
            }
          />
        </section>
      )}
      {old.map((card) => (
        <BranchDetails key={`${card.txid}/${card.branch}`} card={card}>
          {frame.mayOperate && frame.hasFleet && card.byHand.command !== undefined ? (
            <>
              <Command text={card.byHand.command} />
              <a href={`${home}transactions/${card.txid}`}>End it in this browser</a>
            </>
          ) : undefined}
        </BranchDetails>
      ))}
      {/* Locks are more urgent. */}
      {attention.length > 0 && <Attention transactions={attention} />}
      {young.length > 0 && (
        <details class="moving">
          <summary>{pluralize(young.length, 'branch')} younger than a second, which is normal under load</summary>
          {young.map((card) => (
            <BranchDetails key={`${card.txid}/${card.branch}`} card={card} />
          ))}
        </details>
      )}
      {more > 0 && <p class="quiet">{pluralize(more, 'younger branch')} more.</p>}
      <TerminalNote cards={old} />
    </>
  )
}

/** What is wrong with each database or service, once for all of its branches. */
export function Obstacles({ cards, unseen }: { readonly cards: readonly BranchCard[] } & Pick<InDoubtView, 'unseen'>) {
  const obstacles = new Map(
    unseen.map(({ name, error }) => [name, { reason: error, remedy: undefined as string | undefined }]),
  )
  for (const { where, obstacle } of cards) if (obstacle !== undefined) obstacles.set(where, obstacle)
  return (
    <>
      {[...obstacles].map(([name, { reason, remedy }]) => {
        const effect = unseen.some((each) => each.name === name)
          ? 'can’t be read, so it may hold more branches.'
          : 'can’t end its branches.'
        return (
          <Notice
            key={name}
            title={
              <>
                <Untrusted>{name}</Untrusted> {effect}
              </>
            }
          >
            <p>
              Cause: <Untrusted>{reason}</Untrusted>
            </p>
            {remedy !== undefined && <p>To fix it: {remedy}</p>}
          </Notice>
        )
      })}
    </>
  )
}

const DECISIONS = {
  committed: ['busy', 'decided: commit'],
  aborted: ['busy', 'decided: abort'],
  preparing: ['idle', 'not decided yet'],
  unknown: ['idle', 'no commit was requested'],
  forgotten: ['idle', 'ended long ago'],
  lost: ['bad', 'decision may be lost'],
  orphan: ['bad', 'decision is in another log'],
  unsure: ['warn', 'decision not known'],
  noRow: ['idle', 'no decision row'],
  foreign: ['bad', 'not from these tables'],
  stray: ['busy', 'left out of the commit'],
} as const

/**
 * One branch in doubt: since when, what it blocks, what happens by itself, and what an operator may do.
 *
 * @param children how to end it, instead of a command
 */
export function BranchDetails({
  card,
  children,
}: {
  readonly card: BranchCard
  readonly children?: ComponentChildren
}) {
  const { txid, branch, where, sinceMs, isBound, decision, tables, sessions, sessionCount, next, obstacle, byHand } =
    card
  const { nowMs } = usePage()
  const [tone, label] = DECISIONS[decision]
  return (
    <article class="card">
      <div class="card-head">
        <h2>
          <Untrusted>{where}</Untrusted>: in doubt for {isBound && 'at most '}
          {formatDuration(nowMs - sinceMs)}
        </h2>
        <Badge tone={tone}>{label}</Badge>
      </div>
      <dl>
        <dt>Transaction</dt>
        <dd>
          <TransactionLink txid={txid} />, branch {branch}
        </dd>
        <dt>Blocks</dt>
        <dd>
          {sessionCount > 0 ? (
            <strong class="bad">{pluralize(sessionCount, 'session')}</strong>
          ) : card.isListed ? (
            'No session now'
          ) : (
            'Not known'
          )}
          {tables.length > 0 && (
            <>
              ; holds locks in <Untrusted>{tables.join(', ')}</Untrusted>
            </>
          )}
          {sessions.map((session) => (
            <div key={session.who} class="session">
              <Untrusted>{session.who}</Untrusted>
              {session.sinceMs === undefined ? ' waits' : ` has waited ${formatDuration(nowMs - session.sinceMs)}`} for{' '}
              <Untrusted>{session.waitsFor}</Untrusted>
              {session.statement !== undefined && <pre dir="ltr">{session.statement}</pre>}
            </div>
          ))}
        </dd>
        <dt>What happens next</dt>
        <dd>
          <Untrusted>{next}</Untrusted>
          {obstacle !== undefined && ' The problem at the top of this page prevents that.'}
        </dd>
        <dt>End it manually?</dt>
        <dd>
          <Untrusted>{byHand.text}</Untrusted>
          {byHand.isSafe && obstacle !== undefined && ' But the same problem may stop you, so fix it first.'}
          {children ?? (byHand.command !== undefined && <Command text={byHand.command} />)}
        </dd>
      </dl>
    </article>
  )
}

export function TerminalNote({ cards }: { readonly cards: readonly BranchCard[] }) {
  const { hasFleet } = usePage().frame
  if (cards.every(({ byHand }) => byHand.command === undefined)) return null
  return (
    <p class="quiet small">
      {hasFleet ? (
        <>
          Commands find the fleet through <code>CONCORDAT_COORDINATORS</code> or <code>--coordinators</code>.
        </>
      ) : (
        'Without a fleet no log records an override, so branches are ended only from a terminal. Fill in the URLs of your databases and services.'
      )}{' '}
      Each command shows what it is about to do before it does it.
    </p>
  )
}
