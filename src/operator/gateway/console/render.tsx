import type { ComponentChildren } from 'preact'
import { renderToString } from 'preact-render-to-string'
import type { Page } from './model/pages.ts'
import { titleOf } from './model/title.ts'
import { App, Brand } from './pages/app.tsx'

/**
 * Renders a complete page with its initial data, so that it is readable at once and without JavaScript. Preact escapes
 * every string in it.
 *
 * @param home the relative URL from this page to the console's home page
 */
export function renderPage(page: Page, home: string, nowMs: number): string {
  // Inside a script element, only `<` can start markup.
  const start = JSON.stringify({ page, home, nowMs }).replaceAll('<', '\\u003c')
  const body = `<div id="app">${renderToString(<App page={page} home={home} nowMs={nowMs} />)}</div>
<script type="application/json" id="start">${start}</script>
<script type="module" src="${home}assets/console.js"></script>`
  return documentOf(titleOf(page), home, body)
}

/** An error page, with a link back to the console. @param server which program serves it */
export function renderRefusal(status: number, message: string, home: string, server: 'gateway' | 'command'): string {
  if (status === 401) {
    const how =
      server === 'command' ? (
        <p>
          Open the link that <code>concordat console</code> printed when it started.
        </p>
      ) : (
        <>
          <p>
            Run <code>concordat console https://HOST:PORT</code> with your certificate or token, and open the link that
            it prints.
          </p>
          <p>You can also reload this page, and enter a token as the password.</p>
          <p class="sentence quiet small">{message}</p>
        </>
      )
    return dialog('Sign in', home, how)
  }
  return dialog(
    status === 404 ? 'Page not found' : 'This page can’t be shown',
    home,
    <>
      <p class="sentence">{status === 404 ? 'The console has no page at this address.' : message}</p>
      <a class="button" href={home}>
        Back to the console
      </a>
    </>,
  )
}

/** The page that a sign-in link opens, and that follows a sign-out. */
export function renderSignIn(): string {
  const body = (
    <>
      <p id="words" class="sentence" role="status">
        To sign in, open a link from <code>concordat console</code>.
      </p>
      <noscript>
        <p>Signing in with a link needs JavaScript.</p>
      </noscript>
      <script type="module" src="assets/sign-in.js" />
    </>
  )
  return dialog('Sign in', './', body)
}

/** @param html a page of the manual, which is a part of the package and so is trusted */
export function renderManualPage(title: string, html: string, home: string): string {
  const header = (
    <header>
      <div class="bar">
        <Brand home={home} />
        <a href={`${home}manual/index.md`}>Manual</a>
        <a class="last" href={home}>
          Back to the console
        </a>
      </div>
    </header>
  )
  return documentOf(`${title} · Concordat`, home, `${renderToString(header)}<main class="manual">${html}</main>`)
}

function dialog(title: string, home: string, children: ComponentChildren): string {
  const body = (
    <main class="dialog">
      <Brand home={home} />
      <section class="card">
        <h1>{title}</h1>
        {children}
      </section>
    </main>
  )
  return documentOf(`${title} · Concordat`, home, renderToString(body))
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
