import { createServer } from 'node:http'
import { openPostgres } from './companies.ts'
import { exitWithParent } from './service-process.ts'

/**
 * The demo's card company: a third-party service that does not support transactions. Like real payment services, it
 * takes an idempotency key with each charge and ignores repeats. Environment variables contain its database URL and its
 * port.
 */
exitWithParent()
const { CARDS_DATABASE = '', CARDS_PORT = '' } = process.env
const pool = openPostgres(CARDS_DATABASE, 16)

const CHARGE = `insert into charges values ($1, $2, 'charged')
  on conflict (key) do update set key = excluded.key returning state`
/** The charge may still be in flight, so the refund leaves a row that the charge will find. */
const REFUND = `insert into charges values ($1, $2, 'refunded') on conflict (key) do update set state = 'refunded'`

const server = createServer(async (request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
  const [key, booking] = [decodeURIComponent(pathname.slice(1)), searchParams.get('booking')]
  try {
    if (request.method === 'DELETE') await pool.query(REFUND, [key, booking])
    else if (searchParams.has('declined')) response.statusCode = 402
    else if (request.method === 'PUT' && (await charge(key, booking)) !== 'charged') response.statusCode = 409
  } catch {
    // Its database was killed.
    response.statusCode = 503
  }
  response.end()
})
server.listen(Number(CARDS_PORT), '127.0.0.1')
process.on('SIGTERM', () => process.exit(0))

async function charge(key: string, booking: string | null): Promise<string | undefined> {
  const { rows } = await pool.query<{ state: string }>(CHARGE, [key, booking])
  return rows[0]?.state
}
