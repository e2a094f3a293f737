import type { ComponentChildren } from 'preact'
import { formatDuration, formatList, pluralize } from '../model/format.ts'
import type { ByHandPage, FleetPage, InDoubtPage, NowPage, Page, TransactionPage } from '../model/pages.ts'
import {
  BranchDetails,
  Command,
  FindingList,
  NodeTable,
  type PageContext,
  ResourceTable,
  Steps,
  timeOf,
  Untrusted,
} from './components.tsx'
import { Acknowledge, ApprovalList, OverrideForms } from './override-forms.tsx'

const PAGES = [
  ['now', '', 'Now'],
  ['in-doubt', 'in-doubt', 'In doubt'],
  ['fleet', 'fleet', 'Fleet'],
  ['by-hand', 'by-hand', 'By hand'],
] as const

/** A whole page. The server renders it first, and the browser hydrates and updates it with the same function. */
export function App({ page, home, nowMs }: { readonly page: Page } & PageContext) {
  const { cluster, node, caller, isOwnView } = page.frame
  return (
    <>
      <header>
        <a class="skip" href="#main">
          Skip to the content
        </a>
        <p class="name">
          <Untrusted>{cluster}</Untrusted>
        </p>
        <nav aria-label="Pages">
          {PAGES.map(([kind, path, words]) => (
            <a key={kind} href={`${home}${path}`} aria-current={kind === page.kind ? 'page' : undefined}>
              {words}
            </a>
          ))}
        </nav>
        <form action={`${home}transactions`} method="get">
          <label for="txid">Transaction</label>
          <input id="txid" name="txid" placeholder="txid or gid" size={14} autocomplete="off" required />
          <button type="submit">Show</button>
        </form>
      </header>
      <main id="main">
        {isOwnView && (
          <p class="notice">
            No leader answers, so this is what node {node} sees. "Committed" and "aborted" are final; the rest may be
            out of date.
          </p>
        )}
        <Body page={page} home={home} nowMs={nowMs} />
      </main>
      <footer>
        Seen by node {node} at <time>{new Date(nowMs).toISOString().slice(11, 19)}</time> UTC
        {caller !== undefined && (
          <>
            , shown to <Untrusted>{caller}</Untrusted>
          </>
        )}
        .
      </footer>
    </>
  )
}

function Body({ page, ...place }: { readonly page: Page } & PageContext) {
  switch (page.kind) {
    case 'now':
      return <Now page={page} {...place} />
    case 'in-doubt':
      return <InDoubt page={page} {...place} />
    case 'transaction':
      return <Transaction page={page} {...place} />
    case 'fleet':
      return <Fleet page={page} {...place} />
    case 'by-hand':
      return <ByHand page={page} {...place} />
  }
}

function Now({ page, home, nowMs }: { readonly page: NowPage } & PageContext) {
  const { findings, approvals, places, nodes, transactions, rates, frame } = page
  return (
    <>
      <h1>Now</h1>
      <FindingList findings={findings} home={home} nowMs={nowMs} />
      <ApprovalList approvals={approvals} home={home} {...frame} />
      <ResourceTable places={places} nowMs={nowMs} />
      <NodeTable nodes={nodes} nowMs={nowMs} />
      {rates !== undefined && (
        <p>
          In the last minute: {rates.perSecond.toLocaleString('en')} decisions a second,{' '}
          {(rates.abortedShare * 100).toFixed(1)}&nbsp;% aborted
          {rates.p99Ms !== undefined && <>, 99 of 100 within {rates.p99Ms} ms</>}.
        </p>
      )}
      {transactions !== undefined && (
        <p>
          {pluralize(transactions.open, 'transaction')} open; {transactions.committed.toLocaleString('en')} committed
          and {transactions.aborted.toLocaleString('en')} aborted so far.
        </p>
      )}
    </>
  )
}

function InDoubt({ page, ...place }: { readonly page: InDoubtPage } & PageContext) {
  const { isKnown, old, young, more, unseen, attention } = page
  return (
    <>
      <h1>In doubt</h1>
      <p>
        A branch in doubt is prepared and keeps its locks until its transaction’s decision is carried out.{' '}
        {isKnown && old.length === 0 && <strong>None is in doubt for longer than a second.</strong>}
      </p>
      {!isKnown && <p class="notice">No coordinator told in time which branches are in doubt.</p>}
      <Unseen unseen={unseen} />
      {attention.length > 0 && (
        <Section title="Did not end as decided">
          <p>Correct the data, then acknowledge each transaction.</p>
          <ul>
            {attention.map(({ txid, text }) => (
              <li key={txid + text}>
                <a href={`${place.home}transactions/${txid}`}>{txid}</a>: <Untrusted>{text}</Untrusted>
                <Command text={`concordat settle ${txid} --acknowledge`} />
                {page.frame.mayOperate && <Acknowledge txid={txid} home={place.home} />}
              </li>
            ))}
          </ul>
        </Section>
      )}
      {old.map((card) => (
        <BranchDetails key={`${card.txid}/${card.branch}`} card={card} {...place}>
          {page.frame.mayOperate && card.byHand.command !== undefined ? (
            <>
              <Command text={card.byHand.command} />
              <a href={`${place.home}transactions/${card.txid}`}>End it in this browser</a>
            </>
          ) : undefined}
        </BranchDetails>
      ))}
      {young.length > 0 && (
        <details>
          <summary>{pluralize(young.length, 'branch')} younger than a second: normal under load</summary>
          {young.map((card) => (
            <BranchDetails key={`${card.txid}/${card.branch}`} card={card} {...place} />
          ))}
        </details>
      )}
      {more > 0 && <p>{pluralize(more, 'younger branch')} more.</p>}
      {old.length + attention.length > 0 && <Terminal />}
    </>
  )
}

const HEADLINES = {
  committed: 'Committed',
  aborted: 'Aborted',
  preparing: 'Not decided yet',
  unknown: 'No coordinator has a record of it',
  forgotten: 'It ended long ago',
  lost: 'Its decision may be lost with a part of the log',
  orphan: 'It was begun against another log, so its decision is not known here',
  unsure: 'Its decision is not known here',
} as const

function Transaction({ page, ...place }: { readonly page: TransactionPage } & PageContext) {
  const { txid, begunMs, decision, cause, held, branches, unseen, settlements, error, timeline, watchedSinceMs } = page
  const holders = [...new Set(held.map(({ where }) => where))]
  return (
    <>
      <h1>
        {HEADLINES[decision]}
        {holders.length > 0 && (
          <>
            , and <Untrusted>{formatList(holders)}</Untrusted> still {holders.length === 1 ? 'keeps' : 'keep'} locks
          </>
        )}
      </h1>
      <p>
        Transaction <code>{txid}</code>, begun {formatDuration(place.nowMs - begunMs)} ago.{' '}
        {cause !== undefined && <Untrusted>{cause}</Untrusted>}
      </p>
      {error !== undefined && (
        <p class="notice">
          <Untrusted>{error}</Untrusted>
        </p>
      )}
      <Unseen unseen={unseen} />
      {timeline !== undefined && <Steps {...timeline} />}
      {timeline === undefined && watchedSinceMs !== undefined && (
        <p class="quiet">
          When each step happened is not known. The leader remembers open, slow and aborted transactions since{' '}
          {timeOf(watchedSinceMs)}.
        </p>
      )}
      {branches.length > 0 && (
        <Section title="Branches">
          <ol start={0}>
            {branches.map(({ branch, where, state }) => (
              <li key={branch} value={branch}>
                <Untrusted>{where}</Untrusted>: {state}
              </li>
            ))}
          </ol>
        </Section>
      )}
      {held.map((card) => (
        <BranchDetails key={card.branch} card={card} {...place}>
          {page.frame.mayOperate && card.orders.length > 0 ? (
            <OverrideForms card={card} home={place.home} />
          ) : undefined}
        </BranchDetails>
      ))}
      {settlements.length > 0 && (
        <Section title="Settled by hand">
          <ul>
            {settlements.map(({ atMs, text, reason }) => (
              <li key={`${atMs} ${text}`}>
                {timeOf(atMs)}: <Untrusted>{text}</Untrusted>: “<Untrusted>{reason}</Untrusted>”
              </li>
            ))}
          </ul>
        </Section>
      )}
      {held.length > 0 && <Terminal />}
    </>
  )
}

function Fleet({ page: { findings, nodes, places }, home, nowMs }: { readonly page: FleetPage } & PageContext) {
  const silent = nodes.flatMap(({ node, error }) => (error === undefined ? [] : [{ node, error }]))
  return (
    <>
      <h1>Fleet</h1>
      {findings.length > 0 && (
        <FindingList findings={findings.map(({ page: _, ...finding }) => finding)} home={home} nowMs={nowMs} />
      )}
      <NodeTable nodes={nodes} nowMs={nowMs} />
      {silent.map(({ node, error }) => (
        <p key={node}>
          Node {node}: <Untrusted>{error}</Untrusted>
        </p>
      ))}
      <ResourceTable places={places} nowMs={nowMs} />
      <Section title="Look closer">
        <p>On a coordinator’s machine, this finds what is set up wrong and says what to do:</p>
        <Command text="concordat doctor --config FILE" />
      </Section>
    </>
  )
}

function ByHand({ page: { entries, error, frame }, home }: { readonly page: ByHandPage } & PageContext) {
  return (
    <>
      <h1>Done by hand</h1>
      {error !== undefined && (
        <p class="notice">
          <Untrusted>{error}</Untrusted>
        </p>
      )}
      {error === undefined && entries.length === 0 && <p>No operator has ended a branch by hand.</p>}
      {entries.map(({ txid, atMs, text, reason, evidence, needsAttention }) => (
        <article key={`${atMs} ${txid} ${text}`}>
          <h3 class={needsAttention ? 'sentence bad' : 'sentence'}>
            <Untrusted>{text}</Untrusted>
          </h3>
          <p>
            {timeOf(atMs)}, transaction <a href={`${home}transactions/${txid}`}>{txid}</a>: “
            <Untrusted>{reason}</Untrusted>”
          </p>
          {evidence !== '' && (
            <details>
              <summary>What was known</summary>
              <code>{evidence}</code>
            </details>
          )}
          {needsAttention && <p>It did not end as decided. Correct the data, then acknowledge it.</p>}
          {needsAttention && frame.mayOperate && <Acknowledge txid={txid} home={home} />}
        </article>
      ))}
    </>
  )
}

function Section({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <section>
      <h2>{title}</h2>
      {children}
    </section>
  )
}

function Unseen({ unseen }: { readonly unseen: readonly { readonly name: string; readonly error: string }[] }) {
  return (
    <>
      {unseen.map(({ name, error }) => (
        <p key={name} class="notice">
          <Untrusted>{name}</Untrusted> could not be read, so it may hold more branches: <Untrusted>{error}</Untrusted>
        </p>
      ))}
    </>
  )
}

function Terminal() {
  return (
    <p class="quiet">
      Commands find the fleet by <code>CONCORDAT_COORDINATORS</code> or <code>--coordinators HOST:PORT,…</code>, and
      show what they are about to do before they do it.
    </p>
  )
}
