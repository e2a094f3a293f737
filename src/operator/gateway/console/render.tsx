import { renderToString } from 'preact-render-to-string'
import type { Page } from './model/pages.ts'
import { titleOf } from './model/title.ts'
import { App } from './pages/app.tsx'

/**
 * Renders a complete page with its initial data, so that it is readable at once and without JavaScript. Preact escapes
 * every string in it.
 *
 * @param home the relative URL from this page to the console's home page
 */
export function renderPage(page: Page, home: string, nowMs: number): string {
  // Inside a script element, only `<` can start markup.
  const start = JSON.stringify({ page, home, nowMs }).replaceAll('<', '\\u003c')
  const body = `<p id="trouble" role="status" hidden></p>
<div id="app">${renderToString(<App page={page} home={home} nowMs={nowMs} />)}</div>
<script type="application/json" id="start">${start}</script>
<script type="module" src="${home}assets/console.js"></script>`
  return documentOf(titleOf(page), home, body)
}

/** An error page, with a link back to the console. */
export function renderRefusal(status: number, message: string, home: string): string {
  const title = status === 401 ? 'Sign in' : 'This page can’t be shown'
  const body = (
    <main>
      <h1>{title}</h1>
      {status === 401 && (
        <p>
          Run <code>concordat console https://HOST:PORT</code> with your certificate, and open the link that it prints.
          Or load this page again, and give a token as the password.
        </p>
      )}
      <p class={status === 401 ? 'sentence quiet' : 'sentence notice'}>{message}</p>
      <p>
        <a href={home}>Back to the console</a>
      </p>
    </main>
  )
  return documentOf(title, home, renderToString(body))
}

function documentOf(title: string, home: string, body: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
${renderToString(<title>{title}</title>)}
<link rel="icon" href="${home}assets/icon.svg">
<link rel="stylesheet" href="${home}assets/console.css">
</head>
<body>
${body}
</body>
</html>
`
}
