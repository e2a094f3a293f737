import type { ComponentChildren } from 'preact'
import type { BranchCard } from '../model/branch-card.ts'
import type { FleetFinding } from '../model/fleet-findings.ts'
import { formatBytes, formatDuration, pluralize } from '../model/format.ts'
import type { NodeRow, ResourceRow } from '../model/rows.ts'
import type { Timeline } from '../model/timeline.ts'

/** What the pages need besides their data. */
export interface PageContext {
  /** The relative URL of the console's home page, because the console may be served under any path. */
  readonly home: string
  readonly nowMs: number
}

/** Untrusted text. Isolated, so that characters of another writing direction cannot rearrange the words around it. */
export function Untrusted({ children }: { readonly children: ComponentChildren }) {
  return <bdi>{children}</bdi>
}

const LEVELS = { bad: 'Act now', warn: 'Look into it', ok: 'Fine' } as const

export function FindingList({ findings, home, nowMs }: { readonly findings: readonly FleetFinding[] } & PageContext) {
  return (
    <ul class="findings" aria-live="polite">
      {findings.map(({ level, text, sinceMs, advice, page }) => (
        <li key={text} class={level}>
          <strong>{LEVELS[level]}</strong>
          <p>
            <Untrusted>{text}</Untrusted>
            {/* Screen readers announce what is new, and not each second. */}
            {sinceMs !== undefined && <span aria-live="off"> Oldest: {formatDuration(nowMs - sinceMs)}.</span>}
          </p>
          {advice !== undefined && (
            <p class="quiet">
              <Untrusted>{advice}</Untrusted>
            </p>
          )}
          {page !== undefined && (
            <a href={`${home}${page}`}>{page === 'fleet' ? 'Show the fleet' : 'Show the branches'}</a>
          )}
        </li>
      ))}
    </ul>
  )
}

function Table({
  caption,
  heads,
  children,
}: {
  caption: string
  heads: readonly string[]
  children: ComponentChildren
}) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: on a phone the table scrolls, also by keyboard
    <section class="wide" tabIndex={0} aria-label={caption}>
      <table>
        <caption>{caption}</caption>
        <thead>
          <tr>
            {heads.map((head) => (
              <th key={head} scope="col">
                {head}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </section>
  )
}

export function ResourceTable({
  places,
  nowMs,
}: { readonly places: readonly ResourceRow[] } & Pick<PageContext, 'nowMs'>) {
  if (places.length === 0) return <p>No databases or services are configured, or no coordinator could look at them.</p>
  return (
    <Table caption="Databases and services" heads={['Name', 'In doubt', 'Oldest', 'Waiting', 'Slots left', 'State']}>
      {places.map(({ name, inDoubt, oldestSinceMs, waiting, slots, trouble, instances }) => (
        <tr key={name}>
          <th scope="row">
            <Untrusted>{name}</Untrusted>
          </th>
          <td>{inDoubt === undefined ? 'unknown' : inDoubt}</td>
          <td>{oldestSinceMs === undefined ? '–' : formatDuration(nowMs - oldestSinceMs)}</td>
          <td>{waiting === 0 ? '–' : pluralize(waiting, 'session')}</td>
          <td>{slots ? `${slots.max - slots.used} of ${slots.max}` : inDoubt === undefined ? '–' : 'no limit'}</td>
          <td class={trouble === undefined ? '' : 'bad'}>
            <Untrusted>
              {trouble ?? (instances === undefined ? 'ok' : `ok, ${pluralize(instances, 'instance')}`)}
            </Untrusted>
          </td>
        </tr>
      ))}
    </Table>
  )
}

export function NodeTable({ nodes, nowMs }: { readonly nodes: readonly NodeRow[] } & Pick<PageContext, 'nowMs'>) {
  return (
    <Table caption="Coordinators" heads={['Node', 'State', 'Address', 'Behind', 'Release', 'Up', 'Memory', 'Log']}>
      {nodes.map(({ node, address, role, lag, version, upSinceMs, memoryBytes, logBytes, error, lastSeenMs }) => (
        <tr key={address}>
          <th scope="row">{node}</th>
          <td class={error !== undefined ? 'bad' : role === 'leads' ? 'leader' : ''} title={error}>
            {role}
            {lastSeenMs !== undefined && `, last seen ${formatDuration(nowMs - lastSeenMs)} ago`}
          </td>
          <td>
            <Untrusted>{address}</Untrusted>
          </td>
          <td>{lag === undefined ? '–' : lag === 0 ? 'nothing' : pluralize(lag, 'entry', 'entries')}</td>
          <td>{version ?? '–'}</td>
          <td>{upSinceMs === undefined ? '–' : formatDuration(nowMs - upSinceMs)}</td>
          <td>{memoryBytes === undefined ? '–' : formatBytes(memoryBytes)}</td>
          <td>{logBytes === undefined ? '–' : formatBytes(logBytes)}</td>
        </tr>
      ))}
    </Table>
  )
}

const DECISIONS = {
  committed: 'committed',
  aborted: 'aborted',
  preparing: 'not decided yet',
  unknown: 'no commit was requested',
  forgotten: 'ended long ago',
  lost: 'perhaps lost',
  orphan: 'in another log',
  unsure: 'not known without a leader',
} as const

/**
 * One branch in doubt: since when, what it blocks, what happens by itself, and what an operator may do.
 *
 * @param children how to end it, instead of a command
 */
export function BranchDetails({
  card,
  home,
  nowMs,
  children,
}: { readonly card: BranchCard; readonly children?: ComponentChildren } & PageContext) {
  const { txid, branch, where, sinceMs, isBound, decision, tables, sessions, sessionCount, next, obstacle, byHand } =
    card
  return (
    <article>
      <h3>
        <Untrusted>{where}</Untrusted>: in doubt for {isBound && 'at most '}
        {formatDuration(nowMs - sinceMs)}
      </h3>
      <dl>
        <dt>Transaction</dt>
        <dd>
          <a href={`${home}transactions/${txid}`}>{txid}</a>, branch {branch}
        </dd>
        <dt>Decision</dt>
        <dd>{DECISIONS[decision]}</dd>
        <dt>Blocks</dt>
        <dd>
          {sessionCount > 0 ? pluralize(sessionCount, 'session') : card.isListed ? 'no session now' : 'not known'}
          {tables.length > 0 && (
            <>
              ; holds locks in <Untrusted>{tables.join(', ')}</Untrusted>
            </>
          )}
          {sessions.length > 0 && (
            <ul>
              {sessions.map((session) => (
                <li key={session.who}>
                  <Untrusted>{session.who}</Untrusted>
                  {session.sinceMs === undefined ? ' waits' : ` has waited ${formatDuration(nowMs - session.sinceMs)}`}{' '}
                  for <Untrusted>{session.waitsFor}</Untrusted>
                  {session.statement !== undefined && <code>{session.statement}</code>}
                </li>
              ))}
            </ul>
          )}
        </dd>
        <dt>What happens next</dt>
        <dd>
          {next}
          {obstacle !== undefined && (
            <p class="bad obstacle">
              In the way: <Untrusted>{obstacle.reason}</Untrusted>
            </p>
          )}
          {obstacle?.remedy !== undefined && <p class="obstacle">To fix it: {obstacle.remedy}</p>}
        </dd>
        <dt>End it by hand?</dt>
        <dd>
          {byHand.text}
          {byHand.isSafe && obstacle !== undefined && ' But the same obstacle may stop you, so fix it first.'}
          {children ?? (byHand.command !== undefined && <Command text={byHand.command} />)}
        </dd>
      </dl>
    </article>
  )
}

/** A command for the operator's terminal. The page's script makes the button work. */
export function Command({ text }: { readonly text: string }) {
  return (
    <span class="command">
      <code>{text}</code>
      <button type="button" data-copy={text}>
        Copy
      </button>
    </span>
  )
}

/** What happened to a transaction, after its application had requested the commit. */
export function Steps({ requestedAtMs, steps }: Timeline) {
  return (
    <Table caption={`Since the commit was requested at ${timeOf(requestedAtMs)}`} heads={['After', 'Where', 'What']}>
      {steps.map(({ afterMs, where, what }, at) => (
        <tr key={at}>
          <td>{afterMs < 10_000 ? `${afterMs} ms` : formatDuration(afterMs)}</td>
          <td>
            <Untrusted>{where ?? 'coordinators'}</Untrusted>
          </td>
          <td>{what}</td>
        </tr>
      ))}
    </Table>
  )
}

export function timeOf(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`
}
