import { hydrate, render } from 'preact'
import type { Page } from '../model/pages.ts'
import { titleOf } from '../model/title.ts'
import { App, type Live } from './app.tsx'
import { drawCharts } from './plots.ts'

/** What the server put into the page. */
interface Start {
  readonly page: Page
  readonly home: string
  readonly nowMs: number
}

const root = document.getElementById('app')!
const start: Start = JSON.parse(document.getElementById('start')!.textContent!)
const { home } = start
/** The pause between two polls of a visible page. An election is over in about a second. */
const ASK_MS = start.page.view.kind === 'fleet' ? 1_000 : 2_000
/** The browser's clock may be wrong; ages are counted by the server's. */
const aheadMs = Date.now() - start.nowMs

/** What is on the screen, and the latest answer. They differ while updates are paused. */
let shown = { page: start.page, nowMs: start.nowMs }
let latest = shown
let tag = ''
let asked = 0
let isPaused = false
let trouble: string | undefined
let result: Live['result']

hydrate(<App {...shown} home={home} />, root)
document.documentElement.classList.add('live')
show()

/** What the user is about to click, copy or confirm must not change under their hands. */
function isInUse(): boolean {
  const isPointing = matchMedia('(hover: hover)').matches && root.querySelector('.moving:hover') !== null
  const isFocused = root.querySelector('main :is(.order, .action, .moving):focus-within') !== null
  return isPointing || isFocused || getSelection()?.isCollapsed === false
}

function show(): void {
  const updates = isPaused ? 'paused' : isInUse() ? 'held' : 'on'
  if (updates === 'on') shown = latest
  // An old "All is well" must not look like a new one.
  document.title = trouble === undefined ? titleOf(latest.page) : `Out of date · ${latest.page.frame.subject}`
  render(<App {...shown} home={home} live={{ updates, trouble, result }} />, root)
  const { view, frame } = shown.page
  if (view.kind === 'overview' && view.charts !== undefined) drawCharts(view.charts, frame.hasFleet)
}

async function ask(): Promise<void> {
  const number = ++asked
  try {
    const headers = { accept: 'application/json', 'if-none-match': tag }
    const answer = await fetch(location.href, { headers, signal: AbortSignal.timeout(15_000) })
    const page: Page = answer.status === 200 ? await answer.json() : latest.page
    // A poll that began before a change may answer after the one that followed it.
    if (number !== asked) return
    if (answer.status === 401) trouble = 'Your sign-in has ended. Open a link from concordat console to sign in again.'
    else if (!answer.ok && answer.status !== 304) trouble = `The server refuses to answer (${answer.status}).`
    // After an upgrade, this script may not understand the new data.
    else if (page.frame.release !== start.page.frame.release) return location.reload()
    else {
      trouble = undefined
      tag = answer.headers.get('etag') ?? ''
      latest = { page, nowMs: Date.now() - aheadMs }
    }
  } catch {
    trouble =
      start.page.frame.node === undefined
        ? 'The console does not answer. Check that concordat console is still running.'
        : 'This coordinator does not answer. Open the console of another one.'
  }
  show()
}

/** The next poll waits for the previous one, so that requests to a slow server do not pile up. */
async function loop(): Promise<void> {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, ASK_MS))
    if (!document.hidden && !isPaused) await ask()
  }
}

/** Changes are sent as JSON, with a header that no form of another site can send. */
function post(url: string, body: object): Promise<Response> {
  const headers = { 'content-type': 'application/json', 'x-concordat': 'console' }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}

async function submit(form: HTMLFormElement): Promise<void> {
  const button = form.querySelector('button')!
  const { words: _, ...given } = Object.fromEntries(new FormData(form))
  button.disabled = true
  try {
    const answer = await post(form.action, { ...JSON.parse(form.dataset.body!), ...given })
    result = { text: (await answer.json()).message, isError: !answer.ok }
    if (answer.ok) {
      form.reset()
      form.closest('details')?.removeAttribute('open')
      leave()
    }
  } catch {
    result = {
      text: 'No answer came, so the change may or may not have been made. Check before you repeat it.',
      isError: true,
    }
  }
  button.disabled = false
  isPaused = false
  show()
  await ask()
}

function leave(): void {
  getSelection()?.removeAllRanges()
  ;(document.activeElement as HTMLElement | null)?.blur()
}

async function copy(button: HTMLElement): Promise<void> {
  try {
    await navigator.clipboard.writeText(button.dataset.copy!)
    result = { text: 'Copied.', isError: false }
  } catch {
    // Browsers offer the clipboard only to pages with TLS, or on this machine.
    getSelection()?.selectAllChildren(button.previousElementSibling!)
  }
}

async function signOut(): Promise<void> {
  const answer = await post(`${home}v1/sign-out`, {}).catch(() => undefined)
  if (answer?.ok) location.assign(`${home}sign-in`)
  else result = { text: 'The server did not answer, so you are still signed in.', isError: true }
}

document.addEventListener('submit', (event) => {
  const form = event.target as HTMLFormElement
  if (form.dataset.body === undefined) return
  event.preventDefault()
  void submit(form)
})

document.addEventListener('click', async ({ target }) => {
  const button = (target as Element).closest('button')
  if (button === null) return
  if ('pause' in button.dataset) isPaused = !isPaused
  if ('dismiss' in button.dataset) result = undefined
  if ('copy' in button.dataset) await copy(button)
  if ('signOut' in button.dataset) await signOut()
  show()
})

document.addEventListener('keydown', ({ key }) => {
  if (key !== 'Escape') return
  leave()
  result = undefined
  show()
})

// The Back button may restore a page that has been frozen for a long time, or whose session has ended.
addEventListener('pageshow', ({ persisted }) => persisted && void ask())
document.addEventListener('visibilitychange', () => document.hidden || void ask())

void loop()
