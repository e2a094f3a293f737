// Copies the manual into VitePress's input. On GitHub a link may leave `docs`, for an example or a source file. Each such target becomes a
// page under /repository, so the site is complete by itself.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { PAGES, root } from './places.ts'

const LISTED = ['ls-files', '--cached', '--others', '--exclude-standard', '-z']
const FILES = execFileSync('git', LISTED, { cwd: root, encoding: 'utf8' })
  .split('\0')
  .filter((path) => path !== '' && existsSync(join(root, path)))

/** Files that the site serves unchanged. */
const ASSET = /\.(png|svg|jpg|openapi\.json)$/
/** On the site, the API page of an import path takes the place of its source file. */
const EXPORTS = /^src\/exports\/([\w-]+)\.ts$/
/** A fenced block, inline code, or the target of a link. Only the last is captured. */
const CODE_OR_LINK = /^ *(`{3,})[\s\S]*?^ *\1|(`+)[^\n]*?\2|\]\(([^)\s]+)\)/gm
const LANGUAGES: Record<string, string> = {
  mjs: 'js',
  cjs: 'js',
  mts: 'ts',
  yml: 'yaml',
  py: 'python',
  service: 'ini',
  Dockerfile: 'docker',
}
const HIGHLIGHTED = /^(js|ts|tsx|json|yaml|python|go|java|sql|sh|xml|ini|docker|prisma)$/
const NOT_SEARCHED = '---\nsearch: false\nprev: false\nnext: false\n---\n\n'

/** The manual's pages, as paths in the repository. */
export const MANUAL = FILES.filter((path) => /^docs\/.*\.md$/.test(path))

/** The path on the site of a file or folder of the repository. */
export function routeOf(path: string): string {
  const route = path.startsWith('docs/') ? path.slice('docs'.length) : `/repository/${path}`.replaceAll('/.', '/_')
  if (ASSET.test(path)) return route
  if (!FILES.includes(path)) return `${route}/index.md`
  return path.endsWith('.md') ? route.replace(/README\.md$/, 'index.md') : `${route}.md`
}

/** @returns the links whose target does not exist */
export function writeManualPages(): string[] {
  const missing: string[] = []
  // Iterating over a Set also visits what is added meanwhile.
  const wanted = new Set(MANUAL)
  for (const path of wanted) {
    const file = join(PAGES, ASSET.test(path) ? 'public' : '', routeOf(path))
    mkdirSync(dirname(file), { recursive: true })
    if (ASSET.test(path)) {
      cpSync(join(root, path), file)
      continue
    }
    const rewritten = markdownOf(path).replace(CODE_OR_LINK, (text, _fence, _ticks, link: string | undefined) => {
      if (link === undefined || /^([a-z]+:|#)/.test(link)) return text
      const [relative = '', anchor] = link.split('#')
      const target = targetOf(posix.join(FILES.includes(path) ? posix.dirname(path) : path, relative))
      if (target === undefined) {
        missing.push(`${path}: ${link}`)
        // A missing image would stop the build before it has reported the other links.
        return '](about:blank)'
      }
      if (EXPORTS.test(target)) return `](${target.replace(EXPORTS, '/reference/api/$1.md')})`
      wanted.add(target)
      return `](${routeOf(target)}${anchor !== undefined && target.endsWith('.md') ? `#${anchor}` : ''})`
    })
    writeFileSync(file, rewritten)
  }
  return missing
}

/** As on GitHub, a folder stands for its README if it has one. */
function targetOf(linked: string): string | undefined {
  const path = linked.replace(/\/$/, '')
  const candidates = path === 'docs' ? ['docs/index.md'] : [path, posix.join(path, 'README.md')]
  return candidates.find((each) => FILES.includes(each)) ?? (filesIn(path).length > 0 ? path : undefined)
}

function filesIn(folder: string): string[] {
  return FILES.filter((path) => path.startsWith(`${folder}/`)).map((path) => path.slice(folder.length + 1))
}

function markdownOf(path: string): string {
  if (!FILES.includes(path)) return `${NOT_SEARCHED}# \`${path}\`\n\n${listing(path)}`
  const text = readFileSync(join(root, path), 'utf8')
  if (/^examples\/.+\/README\.md$/.test(path)) return `${text}\n## Files\n\n${listing(posix.dirname(path))}`
  if (path.endsWith('.md')) return text
  const ending = posix.basename(path).split('.').at(-1)!
  const language = LANGUAGES[ending] ?? ending
  const fence = '`'.repeat(8)
  return `${NOT_SEARCHED}# \`${path}\`\n\n${fence}${HIGHLIGHTED.test(language) ? language : 'text'}\n${text.trimEnd()}\n${fence}\n`
}

/** The files of an example get pages. Those of other folders are only named, or the site would hold the whole source tree. */
function listing(folder: string): string {
  const isLinked = (path: string) => /^(examples|docs)\b/.test(folder) && !path.includes('generated/')
  return filesIn(folder)
    .map((path) => (isLinked(path) ? `- [\`${path}\`](${path})\n` : `- \`${path}\`\n`))
    .join('')
}
