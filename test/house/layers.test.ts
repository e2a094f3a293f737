import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const root = fileURLToPath(new URL('../..', import.meta.url))
const architecture = readFileSync(`${root}ARCHITECTURE.md`, 'utf8')
const quoted = (text: string): string[] => [...text.matchAll(/`([\w/-]+)`/g)].map(([, name]) => name!)

/** Rows of the table "The tree": | `folder` | `a` `b` | what it is | */
const mayImport = new Map(
  [...architecture.matchAll(/^\| `([a-z]+)` \|([^|]*)\|[^|]*\|$/gm)].map(([, folder, others]) => [
    folder!,
    quoted(others!),
  ]),
)
const PURE = quoted(/^\*\*Pure cores\*\*.*?\n\n/ms.exec(architecture)?.[0] ?? '')
const EXCEPTIONS: Readonly<Record<string, readonly string[]>> = {
  'client/embedded.ts': ['coordinator', 'consensus', 'wal'],
  'operator/cli/demo-command.ts': ['demo'],
}
/** Imported by name, so that their importers load nothing else. */
const WITHOUT_INDEX = [
  'base/terminal.ts',
  'base/package-files.ts',
  'databases/from-url.ts',
  'databases/mysql/own-statements.ts',
]
/** All that a pure core may import besides itself. */
const FOR_CORES = ['base/index.ts', 'protocol/raft-messages.ts', 'protocol/transaction.ts']

/** Product files by their path from `src`. */
const sources = new Map(
  readdirSync(`${root}src`, { recursive: true, encoding: 'utf8' })
    .filter((path) => /(?<!\.test)\.tsx?$/.test(path))
    .map((path) => [path, readFileSync(`${root}src/${path}`, 'utf8')]),
)
const files = [...sources.keys()]

function importsOf(file: string): string[] {
  // The examples in comments have imports too.
  const code = (sources.get(file) ?? '').replace(/^\s*\*.*/gm, '')
  const specifiers = [...code.matchAll(/(?:(?<![.'])\bfrom |^import |\bimport\()'([^']+)'/gm)].map(([, each]) => each!)
  return specifiers.map((each) => (each.startsWith('.') ? posix.join(posix.dirname(file), each) : `package ${each}`))
}

const ownImportsOf = (file: string): string[] => importsOf(file).filter((path) => !path.startsWith('package '))
const edges = files.flatMap((from) => ownImportsOf(from).map((to) => ({ from, to })))
const topOf = (file: string): string => file.split('/')[0]!

/** The folder of the first or second level whose index other modules import. `participant` is one module. */
function moduleOf(file: string): string {
  const [top, second, ...rest] = file.split('/')
  const hasIndex = rest.length > 0 && (top === 'operator' || sources.has(`${top}/${second}/index.ts`))
  return hasIndex && top !== 'participant' ? `${top}/${second}` : top!
}

/** The first path from a node back to itself. */
function cycleIn(nodes: Iterable<string>, next: (node: string) => readonly string[]): string | undefined {
  const done = new Set<string>()
  const visit = (node: string, path: readonly string[]): string | undefined => {
    if (path.includes(node)) return [...path.slice(path.indexOf(node)), node].join(' → ')
    if (done.has(node)) return undefined
    done.add(node)
    return next(node).reduce<string | undefined>((cycle, each) => cycle ?? visit(each, [...path, node]), undefined)
  }
  return [...nodes].reduce<string | undefined>((cycle, node) => cycle ?? visit(node, []), undefined)
}

test('ARCHITECTURE.md names every folder of src, and there are at most thirteen', () => {
  expect([...mayImport.keys()].sort()).toEqual(readdirSync(`${root}src`).sort())
  expect(mayImport.size).toBeLessThanOrEqual(13)
})

test('every import points to a folder that the table allows, and none to test code', () => {
  const allowed = (file: string) => [
    'base',
    topOf(file),
    ...(mayImport.get(topOf(file)) ?? []),
    ...(EXCEPTIONS[file] ?? []),
  ]
  expect(edges.length).toBeGreaterThan(1_000)
  expect(edges.filter(({ from, to }) => !sources.has(to) || !allowed(from).includes(topOf(to)))).toEqual([])
})

test('a module imports another one through an index', () => {
  const isShared = ({ from, to }: (typeof edges)[number]): boolean =>
    WITHOUT_INDEX.includes(to) ||
    (moduleOf(to) === 'protocol' && (topOf(from) === 'protocol' || FOR_CORES.includes(to)))
  const crossing = edges.filter((edge) => moduleOf(edge.from) !== moduleOf(edge.to) && !isShared(edge))
  expect(crossing.filter(({ to }) => posix.basename(to) !== 'index.ts')).toEqual([])
})

test('neither the table, nor modules, nor files have a cycle, not even of types', () => {
  expect(cycleIn(mayImport.keys(), (folder) => mayImport.get(folder) ?? [])).toBeUndefined()
  const between = edges
    .map(({ from, to }) => [moduleOf(from), moduleOf(to)] as const)
    .filter(([from, to]) => from !== to)
  const modulesBelow = (module: string) => between.filter(([from]) => from === module).map(([, to]) => to)
  expect(cycleIn(new Set(files.map(moduleOf)), modulesBelow)).toBeUndefined()
  expect(cycleIn(files, ownImportsOf)).toBeUndefined()
})

test.each(PURE)('%s is pure: no clock, timer, randomness, promise or I/O', (folder) => {
  const forbidden =
    /\b(Date\.now|new Date|performance\.now|setTimeout|setInterval|setImmediate|queueMicrotask|Math\.random|process\.|Promise\b|async |await )/
  const inside = files.filter((file) => file.startsWith(folder))
  expect(inside.length).toBeGreaterThan(0)
  expect(inside.flatMap(importsOf).filter((path) => !path.startsWith(folder) && !FOR_CORES.includes(path))).toEqual([])
  const code = inside.flatMap((file) =>
    sources
      .get(file)!
      .split('\n')
      .map((line) => ({ file, line: line.replace(/^\s*(\*|\/\/|\/\*).*$|\/\/ .*$/, '') })),
  )
  expect(code.filter(({ line }) => forbidden.test(line))).toEqual([])
})

test('ARCHITECTURE.md names the pure cores', () => {
  expect(PURE).toEqual(expect.arrayContaining(['consensus/raft/', 'coordinator/ledger/']))
})

test('no folder has more than 30 product files, and no file more than 600 lines', () => {
  const folders = files.map((file) => posix.dirname(file))
  expect([...new Set(folders)].filter((folder) => folders.filter((each) => each === folder).length > 30)).toEqual([])
  expect(files.filter((file) => sources.get(file)!.split('\n').length > 600)).toEqual([])
})

test.each([
  ['new AsyncLocalStorage', 'databases/sql/context/context.ts'],
  ['new UnsafeCallError(', 'databases/sql/context/refuse.ts'],
])('`%s` occurs only in %s', (code, home) => {
  expect(files.filter((file) => sources.get(file)!.includes(code))).toEqual([home])
})
