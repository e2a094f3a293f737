// Loads each page from a new console, over a generated saga journal in PostgreSQL with default settings. Each figure is the median of three
// loads, and includes rendering on the server. The index is the optional one of docs/operating/console.md.

import { join } from 'node:path'
import pg from 'pg'
import { ServerProcess, until } from '../src/demo/local-fleet/index.ts'
import { DEFAULT_SAGA_TABLE, sagaTables } from '../src/workflows/saga/journal/tables.ts'
import { count, ms, progress, type Report, report, table } from './lib/report.ts'
import type { Run } from './lib/run.ts'
import { programOf, startPostgres } from './lib/servers.ts'
import { median } from './lib/statistics.ts'

const ENDED = 1_000_000
const OPEN = 100_000
/** Each load is the first of a new console, so that no result is reused. */
const LOADS = 3

const PAGES = {
  overview: '',
  sagas: 'sagas',
  'one state': 'sagas?state=waiting',
  'one name and state': 'sagas?name=saga-3&state=compensated',
  'a page in the middle': `sagas?afterName=saga-0&afterId=x&afterMs=${1_700_000_000_000 + 500 * ENDED}`,
  'search by id': 'sagas?id=order-77',
  'one saga': `saga?journal=shop/${DEFAULT_SAGA_TABLE}&name=saga-0&id=order-500000`,
}

/** Five names, a saga each second, and an input of about 250 bytes. Every eleventh saga is open, and 100 are stuck. */
const ROWS = `INSERT INTO ${DEFAULT_SAGA_TABLE} (name, id, state, input, epoch, begun_ms, changed_ms)
  SELECT 'saga-' || n % 5, 'order-' || n,
    CASE WHEN n % 11000 = 0 THEN 'stuck' WHEN n % 1100 = 0 THEN 'running' WHEN n % 11 = 0 THEN 'waiting'
      WHEN n % 7 = 0 THEN 'compensated' ELSE 'done' END,
    to_json(repeat(md5(n::text), 8))::text, 1, 1700000000000 + 1000::bigint * n, 1700000000500 + 1000::bigint * n
  FROM generate_series(1, ${ENDED + OPEN}) n`

/** How long the console's pages take with a large journal in PostgreSQL, without and with the optional index. */
export async function benchConsolePages(run: Run): Promise<Report> {
  const url = (await startPostgres(run, {})).url()
  const client = new pg.Client(url)
  await client.connect()
  run.defer(() => client.end())
  progress(`console-pages: generating ${count(ENDED + OPEN)} sagas`)
  for (const statement of [...sagaTables('postgres', DEFAULT_SAGA_TABLE).schema, ROWS, 'VACUUM ANALYZE'])
    await client.query(statement)

  const measure = async (): Promise<Record<string, number>> => {
    const loads: Record<string, number>[] = []
    for (let load = 0; load < LOADS; load++) loads.push(await loadPages(run, url))
    return Object.fromEntries(Object.keys(PAGES).map((name) => [name, median(loads.map((each) => each[name]!)).value]))
  }
  progress('console-pages: without the index')
  const plain = await measure()
  await client.query(`CREATE INDEX ${DEFAULT_SAGA_TABLE}_list ON ${DEFAULT_SAGA_TABLE} (state, begun_ms, name, id)`)
  progress('console-pages: with the index')
  const indexed = await measure()
  const rows = Object.keys(PAGES).map((name) => [name, ms(plain[name]!), ms(indexed[name]!)])
  const head = [
    `first load, ${count(ENDED)} ended and ${count(OPEN)} open sagas`,
    'without the index',
    'with the index',
  ]
  return report({ plain, indexed }, table(head, rows))
}

let consoles = 0

/** Opens the pages in the order in which an operator would. They share their counts, as they do in a browser. */
async function loadPages(run: Run, url: string): Promise<Record<string, number>> {
  const logFile = join(run.directory, `console-${++consoles}.log`)
  const server = new ServerProcess({
    name: 'the console',
    args: [...programOf(run), 'console', `shop=${url}`],
    logFile,
  })
  server.start()
  try {
    const link = new URL(await until('the console prints its link', () => /^http:\S+$/m.exec(server.log)?.[0] ?? false))
    const times: Record<string, number> = {}
    for (const [name, path] of Object.entries(PAGES)) {
      const startedMs = performance.now()
      const answer = await fetch(`${link.origin}/${path}`, {
        headers: { authorization: `Bearer ${link.hash.slice(1)}` },
      })
      const html = await answer.text()
      times[name] = performance.now() - startedMs
      if (!html.includes(path === '' ? '100 sagas are stuck' : 'order-'))
        throw new Error(`the page "${name}" shows no saga`)
    }
    return times
  } finally {
    await server.stop()
  }
}
