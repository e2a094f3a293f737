// Checks the links of the finished site. VitePress's own check leaves out headings, images and the sidebar.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SITE } from './places.ts'

const ORIGIN = 'https://site.invalid'

export function deadLinks(): string[] {
  const paths = readdirSync(SITE, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.html'))
  const pages = new Map(paths.map((path) => [`/${path.replaceAll('\\', '/')}`, readFileSync(join(SITE, path), 'utf8')]))
  const isDead = ({ origin, pathname, hash }: URL): boolean => {
    if (origin !== ORIGIN) return false
    const path = decodeURIComponent(pathname).replace(/\/$/, '/index.html')
    if (!pages.has(path)) return !existsSync(join(SITE, path))
    return hash !== '' && !pages.get(path)!.includes(` id="${decodeURIComponent(hash.slice(1))}"`)
  }
  const dead = [...pages].flatMap(([path, html]) =>
    [...html.matchAll(/<(?:a|img)\b[^>]*? (?:href|src)="([^"]+)"/g)]
      .filter(([, link]) => isDead(new URL(link!, `${ORIGIN}${path}`)))
      .map(([, link]) => `${path}: ${link}`),
  )
  return [...new Set(dead)]
}
