import type { ComponentChildren } from 'preact'
import type { Link } from '../model/finding.ts'
import { formatDuration, formatTime } from '../model/format.ts'
import type { Payload, Tone } from '../model/saga.ts'
import type { Unread } from '../sources/application-databases.ts'
import { usePage } from './context.ts'

interface Parent {
  readonly children: ComponentChildren
}

/** Untrusted text. Isolated, so that characters of another writing direction cannot rearrange the words around it. */
export function Untrusted({ children }: Parent) {
  return <bdi>{children}</bdi>
}

/** A page's heading, with what it is about and the manual's page on that. */
export function Heading({
  title,
  manual,
  children,
}: { readonly title: ComponentChildren; readonly manual?: Link } & Partial<Parent>) {
  return (
    <div class="heading">
      <h1>{title}</h1>
      {children !== undefined && (
        <p>
          {children} {manual !== undefined && <ManualLink {...manual} />}
        </p>
      )}
    </div>
  )
}

export function ManualLink({ text, path }: Link) {
  return (
    <a class="unbroken" href={`${usePage().home}manual/${path}`}>
      Manual: {text}
    </a>
  )
}

export function Card({
  title,
  aside,
  children,
}: { readonly title: ComponentChildren; readonly aside?: ComponentChildren } & Parent) {
  return (
    <section class="card">
      <div class="card-head">
        <h2>{title}</h2>
        {aside}
      </div>
      {children}
    </section>
  )
}

/** A state. Its colour only repeats its words. */
export function Badge({ tone, children }: { readonly tone: Tone } & Parent) {
  return <span class={`badge ${tone}`}>{children}</span>
}

export function Notice({
  tone = 'warn',
  title,
  children,
}: { readonly tone?: Tone; readonly title?: ComponentChildren } & Partial<Parent>) {
  return (
    <div class={`notice ${tone}`}>
      {title !== undefined && <strong>{title}</strong>}
      {children}
    </div>
  )
}

/** An error message of a database or a coordinator, if there is one. */
export function ErrorNotice({ error }: { readonly error: string | undefined }) {
  if (error === undefined) return null
  return (
    <Notice>
      <p class="sentence">
        <Untrusted>{error}</Untrusted>
      </p>
    </Notice>
  )
}

/** @param effect what the page lacks because of that */
export function UnreadNotices({ unread, effect }: { readonly unread: readonly Unread[]; readonly effect: string }) {
  return (
    <>
      {unread.map(({ name, error }) => (
        <Notice
          key={name}
          title={
            <>
              <Untrusted>{name}</Untrusted> can’t be read, so {effect}.
            </>
          }
        >
          <p>
            Cause: <Untrusted>{error}</Untrusted>
          </p>
        </Notice>
      ))}
    </>
  )
}

export function Empty({ title, children }: { readonly title: string } & Partial<Parent>) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children !== undefined && <p>{children}</p>}
    </div>
  )
}

/** Why the console has found no journal or outbox. */
export function NoTables({ what, databases }: { readonly what: string; readonly databases: readonly string[] }) {
  const { node } = usePage().frame
  return (
    <section class="card">
      {databases.length > 0 ? (
        <Empty title={`No ${what} found`}>
          The console searched <Untrusted>{databases.join(', ')}</Untrusted>. It finds the tables as soon as an
          application has created them, if its database user may read them.
        </Empty>
      ) : (
        <Empty title="No database is connected">
          The {what} is stored in your application’s database.{' '}
          {node === undefined ? (
            <>
              Add its URL to <code>concordat console</code>.
            </>
          ) : (
            <>
              Add its name to <code>http.databases</code> in this coordinator’s configuration, or run{' '}
              <code>concordat console</code> with its URL.
            </>
          )}
        </Empty>
      )}
    </section>
  )
}

/** `4 min ago`, with the exact time as a tooltip. */
export function Ago({ atMs }: { readonly atMs: number }) {
  const ms = usePage().nowMs - atMs
  return (
    <time dateTime={new Date(atMs).toISOString()} title={formatTime(atMs)}>
      {ms < 1_000 ? 'just now' : `${formatDuration(ms)} ago`}
    </time>
  )
}

export function TransactionLink({ txid }: { readonly txid: string }) {
  return (
    <a class="id" href={`${usePage().home}transactions/${txid}`}>
      {txid}
    </a>
  )
}

/** Links that switch between the variants of a page. */
export function Segments({
  label,
  links,
}: {
  readonly label: string
  readonly links: readonly (Link & { readonly isCurrent: boolean })[]
}) {
  const { home } = usePage()
  return (
    <nav class="segments" aria-label={label}>
      {links.map(({ text, path, isCurrent }) => (
        <a key={path} href={`${home}${path}`} aria-current={isCurrent ? 'true' : undefined}>
          {text}
        </a>
      ))}
    </nav>
  )
}

/** A command for the operator's terminal. The page's script makes the button work. */
export function Command({ text }: { readonly text: string }) {
  return (
    <span class="command">
      {/* Lines break between arguments, not at their hyphens. */}
      <code>{text.split(' ').map((word, at) => [at > 0 && ' ', <span key={at}>{word}</span>])}</code>
      <button type="button" class="scripted" data-copy={text}>
        Copy
      </button>
    </span>
  )
}

export function PayloadText({ payload }: { readonly payload: Payload | undefined }) {
  if (payload === undefined || payload === 'hidden') return null
  return (
    <>
      {/* A long value scrolls, also by keyboard. */}
      <pre dir="ltr" tabIndex={payload.text.length > 300 ? 0 : undefined}>
        {payload.text}
        {payload.isCut && '…'}
      </pre>
      {payload.isCut && <p class="quiet small">Only the beginning of this value is shown.</p>}
    </>
  )
}
