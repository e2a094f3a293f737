// The sidebar is made from docs/index.md: a group for each of its sections, and an item for each page that begins a table row.
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { DefaultTheme } from 'vitepress'
import { MODULES } from './api-pages.ts'
import { MANUAL, routeOf } from './manual-pages.ts'
import { root } from './places.ts'

const INDEX = 'docs/index.md'
const OPEN_GROUPS = 3

/** @throws if the index leaves out a page of the manual */
export function sidebar(): DefaultTheme.SidebarItem[] {
  const sections = readFileSync(join(root, INDEX), 'utf8').split(/^## /m).slice(1)
  const groups = sections.map((section) => ({
    title: section.split('\n')[0]!,
    pages: [...section.matchAll(/^\| \[(.+?)\]\((.+?)\)/gm)].map(([, text, link]) => ({
      text: text!,
      path: posix.join('docs', link!),
    })),
  }))
  const listed = [INDEX, ...groups.flatMap(({ pages }) => pages.map(({ path }) => path))]
  const unlisted = MANUAL.filter((path) => !listed.includes(path))
  if (unlisted.length > 0) throw new Error(`Add these pages to ${INDEX}: ${unlisted.join(', ')}`)
  return groups.map(({ title, pages }, at) => ({ text: title, collapsed: at >= OPEN_GROUPS, items: pages.map(itemOf) }))
}

function itemOf({ text, path }: { text: string; path: string }): DefaultTheme.SidebarItem {
  const item = { text, link: routeOf(path).replace(/(index)?\.md$/, '') }
  if (path !== 'docs/reference/api.md') return item
  const items = MODULES.map(({ name, importPath }) => ({ text: importPath, link: `/reference/api/${name}` }))
  return { ...item, collapsed: true, items }
}
