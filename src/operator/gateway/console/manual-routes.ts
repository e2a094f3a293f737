import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { packageFile } from '../../../base/package-files.ts'
import { type GatewayResponse, problemResponse } from '../http/response.ts'
import type { GatewayRoute } from '../http/route.ts'
import { renderManualPage } from './render.tsx'

/** Nothing else is read from the package, and no path can leave `docs`. */
const FILE = /^(?:[\w-]+\/)?[\w-]+\.(md|png)$/

/** The manual of this release, from the installed package, so that its links work without the internet. */
export function manualRoutes(): readonly GatewayRoute[] {
  return [
    {
      method: 'GET',
      path: '/manual/{page}',
      action: 'in-doubt',
      handle: ({ parameters }) => serve(`${parameters.page}`, '../'),
    },
    {
      method: 'GET',
      path: '/manual/{folder}/{page}',
      action: 'in-doubt',
      handle: ({ parameters }) => serve(`${parameters.folder}/${parameters.page}`, '../../'),
    },
  ]
}

async function serve(path: string, home: string): Promise<GatewayResponse> {
  const body = FILE.test(path) ? await readFile(packageFile(`docs/${path}`)).catch(() => undefined) : undefined
  if (body === undefined)
    return problemResponse(404, 'HTTP_NOT_FOUND', 'the manual of this installation has no such page')
  if (path.endsWith('.png')) return { status: 200, type: 'image/png', body }
  // Front matter is for the site's generator.
  const markdown = body.toString().replace(/^---\n[\s\S]*?\n---\n/, '')
  const title = /^# (.+)$/m.exec(markdown)?.[1] ?? 'Manual'
  return {
    status: 200,
    type: 'text/html; charset=utf-8',
    body: renderManualPage(title, await toHtml(markdown, path), home),
  }
}

async function toHtml(markdown: string, path: string): Promise<string> {
  const { Marked } = await import('marked')
  const marked = new Marked({
    renderer: {
      heading({ tokens, depth, text }) {
        const id = text
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-')
        return `<h${depth} id="${id}">${this.parser.parseInline(tokens)}</h${depth}>\n`
      },
      // Drawing Mermaid would take megabytes of script.
      code({ lang, text }) {
        if (lang !== 'mermaid') return false
        const source = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')
        return `<details><summary>Diagram, as Mermaid source</summary><pre>${source}</pre></details>\n`
      },
      // The package leaves out the screenshots, which a clone has.
      image: ({ href }) => (existsSync(new URL(href, packageFile(`docs/${path}`))) ? false : ''),
      // Links to the repository's other files become plain text.
      link({ href, tokens }) {
        const { origin, pathname } = new URL(href, `http://docs/docs/${path}`)
        const isServed = origin !== 'http://docs' || (pathname.startsWith('/docs/') && FILE.test(pathname.slice(6)))
        return isServed ? false : this.parser.parseInline(tokens)
      },
    },
  })
  return marked.parse(markdown)
}
