import { formatClock, formatDuration } from '../model/format.ts'
import type { Page, View } from '../model/pages.ts'
import { Untrusted } from './components.tsx'
import { Context } from './context.ts'
import { Fleet, Overrides } from './fleet.tsx'
import { InDoubt } from './in-doubt.tsx'
import { Messages } from './messages.tsx'
import { Overview } from './overview.tsx'
import { Saga } from './saga.tsx'
import { Sagas } from './sagas.tsx'
import { Transaction } from './transaction.tsx'
import { Transactions } from './transactions.tsx'

/** The state of the page's script. Undefined on the server. */
export interface Live {
  /** `held`: updates wait while the user works with a part of the page. */
  readonly updates: 'on' | 'held' | 'paused'
  /** Why the page is out of date. */
  readonly trouble: string | undefined
  /** The result of the last change. */
  readonly result: { readonly text: string; readonly isError: boolean } | undefined
}

const TABS: readonly (readonly [path: string, label: string, ...kinds: View['kind'][]])[] = [
  ['', 'Overview', 'overview'],
  ['transactions', 'Transactions', 'transactions', 'transaction'],
  ['in-doubt', 'In doubt', 'in-doubt'],
  ['sagas', 'Sagas', 'sagas', 'saga'],
  ['messages', 'Messages', 'messages'],
]
const FLEET_TABS: typeof TABS = [
  ['fleet', 'Fleet', 'fleet'],
  ['by-hand', 'Overrides', 'overrides'],
]

interface AppProps {
  readonly page: Page
  readonly home: string
  readonly nowMs: number
  readonly live?: Live
}

/** A whole page. The server renders it first, and the browser hydrates and updates it with the same function. */
export function App({ page: { frame, view }, home, nowMs, live }: AppProps) {
  const { subject, hasFleet, node, caller, mayOperate, maySignOut } = frame
  const { updates = 'on', trouble, result } = live ?? {}
  const age = view.staleSinceMs === undefined ? undefined : formatDuration(nowMs - view.staleSinceMs)
  const [light, label] =
    trouble !== undefined
      ? ['off', 'Offline']
      : updates !== 'on'
        ? [updates, 'Paused']
        : age === undefined
          ? ['on', 'Live']
          : ['late', `${age} old`]
  return (
    <Context.Provider value={{ frame, home, nowMs }}>
      <a class="skip button" href="#main">
        Skip to the content
      </a>
      <header>
        <div class="bar">
          <Brand home={home} />
          <span class="subject" title={subject}>
            <Untrusted>{subject}</Untrusted>
          </span>
          <search class="last">
            <form action={`${home}search`} method="get">
              <input
                type="search"
                name="q"
                aria-label="Find a transaction or saga"
                placeholder="Find a txid, gid or saga id"
                autocomplete="off"
                required
              />
            </form>
          </search>
          <button
            type="button"
            class={`updates scripted ${light}`}
            data-pause
            title={updates === 'paused' ? 'Resume updates' : 'Pause updates'}
          >
            {label}
          </button>
        </div>
        <nav aria-label="Pages">
          {[...TABS, ...(hasFleet ? FLEET_TABS : [])].map(([path, label, ...kinds]) => (
            <a key={path} href={`${home}${path}`} aria-current={kinds.includes(view.kind) ? 'page' : undefined}>
              {label}
            </a>
          ))}
          <span class="account last">
            {caller !== undefined && (
              <span>
                <Untrusted>{caller}</Untrusted> · {mayOperate ? 'operator' : 'viewer'}
              </span>
            )}
            {maySignOut && (
              <button type="button" class="link scripted" data-sign-out>
                Sign out
              </button>
            )}
          </span>
        </nav>
      </header>
      <div class="trouble" role="alert">
        {trouble !== undefined && <p>{trouble} The page below is out of date.</p>}
      </div>
      <main id="main" class={trouble === undefined ? undefined : 'stale'}>
        <Body view={view} />
      </main>
      <footer>
        <span>
          Updated at <time>{formatClock(nowMs)}</time> UTC{node !== undefined && ` by node ${node}`}
          {age !== undefined && `. Some figures are ${age} old, because slow queries are repeated less often.`}
        </span>
        <a href={`${home}manual/operating/console.md`}>Manual</a>
      </footer>
      <div class="toast" role="status">
        {result !== undefined && (
          <p class={result.isError ? 'bad' : 'ok'}>
            <span class="sentence">{result.text}</span>
            <button type="button" class="link" data-dismiss>
              Close
            </button>
          </p>
        )}
      </div>
    </Context.Provider>
  )
}

export function Brand({ home }: { readonly home: string }) {
  return (
    <a class="brand" href={home}>
      <img src={`${home}assets/icon.svg`} alt="" width={26} height={26} />
      Concordat
    </a>
  )
}

function Body({ view }: { readonly view: View }) {
  switch (view.kind) {
    case 'overview':
      return <Overview {...view} />
    case 'transactions':
      return <Transactions {...view} />
    case 'transaction':
      return <Transaction {...view} />
    case 'in-doubt':
      return <InDoubt {...view} />
    case 'sagas':
      return <Sagas {...view} />
    case 'saga':
      return <Saga {...view} />
    case 'messages':
      return <Messages {...view} />
    case 'fleet':
      return <Fleet {...view} />
    case 'overrides':
      return <Overrides {...view} />
  }
}
