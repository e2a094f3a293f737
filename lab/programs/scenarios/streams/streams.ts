// The streams of the drivers. Their packages are loaded on demand.
import { Readable } from 'node:stream'
import { fromCallback, type Row, type Untyped } from '../../stacks/client.ts'

/** More rows than a batch or the buffer of a stream holds. */
export const SERIES = `select n from (
  with recursive series (n) as (select 1 union all select n + 1 from series where n < 500) select n from series) numbers`

export const LOCK_ONE = 'select n from one for update'

/** More bytes than the buffer of a stream holds. */
export const COPY_TO = "copy (select repeat('x', 100) from generate_series(1, 20000)) to stdout"
const COPY_FROM = 'copy bookings from stdin'

export async function openCursor(client: Untyped): Promise<Untyped> {
  return client.query(new (await import('pg-cursor')).default(SERIES))
}

export async function openQueryStream(client: Untyped): Promise<Readable> {
  return client.query(new (await import('pg-query-stream')).default(SERIES))
}

export async function openCopy(client: Untyped, direction: 'to' | 'from'): Promise<Untyped> {
  const copy = (await import('pg-copy-streams')).default
  return client.query(direction === 'to' ? copy.to(COPY_TO) : copy.from(COPY_FROM))
}

/** Sends a LOAD DATA of mysql2. */
export function load(client: Untyped, lines: Iterable<Buffer> | AsyncIterable<Buffer>, columns = ''): Promise<unknown> {
  const sql = `load data local infile 'rows' into table bookings ${columns}`
  // mysql2 removes its own listener when it loses the connection.
  const infileStreamFactory = (): Readable => Readable.from(lines).on('error', () => {})
  return fromCallback((done) => client.query({ sql, infileStreamFactory }, done))
}

export function lineOf({ id, who }: Row, ...more: readonly string[]): Buffer {
  return Buffer.from(`${[id, who, ...more].join('\t')}\n`)
}
