import { classify, isQuery, type Method, POSTGRES_SYNTAX } from '../../sql/index.ts'
import type { BranchSql, Route } from './branch-sql.ts'
import { fail, type RecordedQuery } from './query.ts'

/** Whether SQL is one statement that only reads, unless it calls a function that writes. */
function isOneQuery(text = ''): boolean {
  const { statements } = classify(text, POSTGRES_SYNTAX)
  return statements.length === 1 && isQuery(statements[0]!)
}

/**
 * Reads a query's rows in batches. The driver's own cursor would occupy the session until its end. This one is declared in SQL, and each
 * FETCH takes one turn, so the code that handles a batch can send statements in the same branch.
 */
export async function* batchesOf(record: RecordedQuery, route: Route, size: number): AsyncGenerator<unknown[]> {
  const done = route.hold()
  // As in the protocol, 0 means all rows.
  const count = size >= 1 && size < 2 ** 31 ? Math.trunc(size) : Number.POSITIVE_INFINITY
  let failure: unknown
  try {
    const text = await (async () => record.text())().catch((error: unknown) => fail(route, error))
    yield* (isOneQuery(text) && Number.isFinite(count) ? fetched : sliced)(record, route, count)
  } catch (error) {
    failure = error
    throw error
  } finally {
    done(failure)
  }
}

async function* fetched(record: RecordedQuery, given: Route, count: number): AsyncGenerator<unknown[]> {
  const route: Route = { ...given, run: (call) => given.run({ ...call, isGuest: false }) }
  // Names are reused, because the driver prepares each distinct statement.
  let number = 1
  await record.send(route, ({ sql, cursors }) => {
    while (cursors.has(number)) number += 1
    cursors.add(number)
    return record.remake(sql, `DECLARE concordat_${number} NO SCROLL CURSOR FOR `)
  })
  const fetch = `FETCH ${count} FROM concordat_${number}`
  const close = async ({ sql, cursors }: BranchSql): Promise<unknown> => {
    const result = await sql.unsafe(`CLOSE concordat_${number}`)
    cursors.delete(number)
    return result
  }
  try {
    for (let isFull = true; isFull;) {
      const rows = (await record.send(route, ({ sql }) => sql.unsafe(fetch))) as unknown[]
      isFull = rows.length === count
      if (rows.length > 0) yield rows
    }
  } finally {
    // If this fails, the branch has recorded that, and the caller needs the first error.
    await route.run({ text: record.text(), send: close }).catch(() => {})
  }
}

/** DECLARE accepts only queries. The server runs any other statement to its end before it returns a row. */
async function* sliced(record: RecordedQuery, route: Route, count: number): AsyncGenerator<unknown[]> {
  const rows = (await record.send(route)) as unknown[] & { readonly columns?: unknown }
  for (let from = 0; from < rows.length; from += count)
    yield Object.defineProperty(rows.slice(from, from + count), 'columns', { value: rows.columns })
}

/** A cursor with a callback. @returns the last batch */
export async function forEachBatch(
  record: RecordedQuery,
  route: Route,
  size: number,
  callback: Method,
): Promise<unknown> {
  let last: unknown[] = []
  for await (last of batchesOf(record, route, size)) {
    const answer = await Promise.try(callback, last).catch((error: unknown) => fail(route, error))
    if (answer !== undefined && answer === record.pool.CLOSE) break
  }
  return last
}
