import { expect, test } from 'vitest'
import type { Page } from './model/pages.ts'
import { renderPage } from './render.tsx'

const EVIL = '</script><script>alert(1)</script><img src=x onerror=alert(1)>'

test('what users named stays text, in the page and in the data for its script', () => {
  const page: Page = {
    frame: { subject: EVIL, release: '1', hasFleet: true, node: 1, caller: EVIL, mayOperate: false, maySignOut: false },
    view: {
      kind: 'in-doubt',
      error: EVIL,
      caveat: undefined,
      old: [],
      young: [],
      more: 0,
      unseen: [{ name: EVIL, error: EVIL }],
      attention: [{ txid: EVIL, lines: [EVIL] }],
    },
  }
  const html = renderPage(page, './', 0)
  expect(html.match(/<script/g), 'the two that belong there').toHaveLength(2)
  expect(html).not.toContain('<img src=x')
  const start = /id="start">(.*)<\/script>/.exec(html)?.[1] ?? ''
  expect(JSON.parse(start).page).toEqual(page)
})

test('a page with stale figures shows their age instead of “Live”', () => {
  const frame = {
    subject: 'shop',
    release: '1',
    hasFleet: false,
    node: undefined,
    caller: 'anna',
    mayOperate: true,
    maySignOut: true,
  }
  const html = (staleSinceMs: number | undefined): string =>
    renderPage(
      { frame, view: { kind: 'messages', databases: [], unread: [], outboxes: [], staleSinceMs } },
      './',
      50_000,
    )
  expect(html(undefined)).toContain('>Live<')
  expect(html(7_000)).toContain('>43 s old<')
})
