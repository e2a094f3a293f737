import { hydrate, render } from 'preact'
import type { Page } from '../model/pages.ts'
import { titleOf } from '../model/title.ts'
import { App } from './app.tsx'

/** How often the page polls while it is visible. */
const ASK_MS = 2_000

/** What the server put into the page. */
interface Start {
  readonly page: Page
  readonly home: string
  readonly nowMs: number
}

const root = document.getElementById('app')!
const start: Start = JSON.parse(document.getElementById('start')!.textContent!)
/** The browser's clock may be wrong; ages are counted by the server's. */
const aheadMs = Date.now() - start.nowMs
let page = start.page
let tag = ''

hydrate(<App page={page} home={start.home} nowMs={start.nowMs} />, root)
document.documentElement.classList.add('live')

/** Updates pause while the user interacts with the page or selects text. */
function isInUse(): boolean {
  const focused = document.activeElement
  return getSelection()?.isCollapsed === false || (focused !== null && root.querySelector('main')!.contains(focused))
}

function show(): void {
  root.classList.remove('stale')
  if (isInUse()) return say('Updates are paused while you use a part of this page. Press Esc to resume.')
  say(result)
  document.title = titleOf(page)
  render(<App page={page} home={start.home} nowMs={Date.now() - aheadMs} />, root)
}

function say(words: string): void {
  const line = document.getElementById('trouble')!
  // A screen reader announces every assignment, even of the same text.
  if (line.textContent !== words) line.textContent = words
  line.hidden = words === ''
}

async function ask(): Promise<void> {
  if (document.hidden) return
  try {
    const headers = { accept: 'application/json', 'if-none-match': tag }
    const answer = await fetch(location.href, { headers, signal: AbortSignal.timeout(10_000) })
    if (answer.status === 200) {
      page = await answer.json()
      tag = answer.headers.get('etag') ?? ''
    }
    if (answer.ok || answer.status === 304) show()
    else if (answer.status === 401) sayStale('Your sign-in has ended. Run concordat console for a new link.')
    else sayStale(`This coordinator refuses to answer (${answer.status}).`)
  } catch {
    sayStale('This coordinator does not answer. Open the console of another one.')
  }
}

/** An old "All is well" must not look like a new one. */
function sayStale(words: string): void {
  say(`${words} The page below is out of date.`)
  document.title = `Out of date · ${page.frame.cluster}`
  root.classList.add('stale')
}

async function loop(): Promise<void> {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, ASK_MS))
    await ask()
  }
}

/** The last override's result. It stays until the operator does something else. */
let result = ''

/** Overrides are sent as JSON, with a header that no form of another site can send. */
async function order(form: HTMLFormElement): Promise<void> {
  const button = form.querySelector('button')!
  const { words: _, ...given } = Object.fromEntries(new FormData(form))
  button.disabled = true
  say('The coordinators carry it out …')
  try {
    const answer = await fetch(form.action, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'x-concordat': 'console' },
      body: JSON.stringify({ ...JSON.parse(form.dataset.body!), ...given }),
    })
    const { message } = await answer.json()
    result = message[0].toUpperCase() + message.slice(1)
    if (answer.ok) form.reset()
  } catch {
    result = 'No answer came, so it may be done or not. Look at the transaction before you repeat it.'
  }
  button.disabled = false
  ;(document.activeElement as HTMLElement | null)?.blur()
  say(result)
  await ask()
}

document.addEventListener('submit', (event) => {
  const form = event.target as HTMLFormElement
  if (form.dataset.body === undefined) return
  event.preventDefault()
  void order(form)
})

document.addEventListener('input', () => {
  result = ''
})

document.addEventListener('click', async ({ target }) => {
  const button = (target as Element).closest<HTMLButtonElement>('button[data-copy]')
  if (button === null) return
  const code = button.previousElementSibling!
  try {
    await navigator.clipboard.writeText(button.dataset.copy!)
    button.textContent = 'Copied'
    setTimeout(() => {
      button.textContent = 'Copy'
    }, ASK_MS)
  } catch {
    // Browsers offer the clipboard only to pages with TLS, or on this machine.
    getSelection()?.selectAllChildren(code)
  }
})

document.addEventListener('keydown', ({ key }) => {
  if (key !== 'Escape') return
  getSelection()?.removeAllRanges()
  ;(document.activeElement as HTMLElement | null)?.blur()
  show()
})

void loop()
