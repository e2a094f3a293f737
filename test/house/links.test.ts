import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const root = resolve(dirname(fileURLToPath(import.meta.url)), '../..')

function filesIn(folder: string, ending: RegExp): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => ending.test(path) && !path.includes('node_modules'))
    .map((path) => join(root, folder, path))
}

const pages = [
  ...['README.md', 'ARCHITECTURE.md', 'CONTRIBUTING.md'].map((name) => join(root, name)),
  ...filesIn('docs', /\.md$/),
  ...filesIn('examples', /\.md$/),
]

const withoutCode = (markdown: string): string => markdown.replace(/^```[\s\S]*?^```/gm, '')

/** The anchors that GitHub gives a page's headings. */
function anchorsOf(page: string): Set<string> {
  const headings = withoutCode(readFileSync(page, 'utf8')).matchAll(/^#+ +(.+)$/gm)
  const slugs = [...headings].map(([, text = '']) =>
    text
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  )
  return new Set(slugs)
}

function isBroken(page: string, link: string): boolean {
  const [path = '', anchor] = link.split('#')
  const target = path === '' ? page : resolve(dirname(page), path)
  if (!existsSync(target)) return true
  return anchor !== undefined && !anchorsOf(target).has(anchor)
}

test('every relative link in the manual leads to a file and a heading that exist', () => {
  const links = pages.flatMap((page) =>
    [...withoutCode(readFileSync(page, 'utf8')).matchAll(/\]\(([^)\s]+)\)/g)]
      .map(([, link = '']) => ({ page, link }))
      .filter(({ link }) => !/^[a-z]+:/.test(link)),
  )
  expect(links.length).toBeGreaterThan(50)
  const broken = links.filter(({ page, link }) => isBroken(page, link))
  expect(broken.map(({ page, link }) => `${relative(root, page)}: ${link}`)).toEqual([])
})

test('every page that the manual or the source names exists', () => {
  const named = [...pages, ...filesIn('docs', /\.json$/), ...filesIn('src', /\.ts$/)].flatMap((file) =>
    [...readFileSync(file, 'utf8').matchAll(/(?<![\w/.-])docs\/[\w/.-]*\w/g)].map(([path]) => ({ file, path })),
  )
  expect(named.length).toBeGreaterThan(10)
  const missing = named.filter(({ path }) => !existsSync(join(root, path)))
  expect(missing.map(({ file, path }) => `${relative(root, file)}: ${path}`)).toEqual([])
})

test('every source file that the manual names exists', () => {
  const ofManual = pages.flatMap((page) =>
    [...readFileSync(page, 'utf8').matchAll(/`((?:src|lab|test|examples|scripts|bench)\/[\w/.-]+)`/g)].map(
      ([, path = '']) => path,
    ),
  )
  // This page names files from `src` on. `concordat/…` is what applications import, and a single name is a subfolder.
  const map = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8')
  const ofMap = [...map.matchAll(/`(?!concordat\/)([\w-]+\/[\w/.-]+)`/g)].map(([, path = '']) => path)
  expect(ofMap.length).toBeGreaterThan(20)
  const missing = [...ofManual, ...ofMap].filter(
    (path) => !existsSync(join(root, path)) && !existsSync(join(root, 'src', path)),
  )
  expect([...new Set(missing)]).toEqual([])
})
