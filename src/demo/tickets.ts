import { httpParticipant } from '../participant/http/index.ts'
import { CLUSTER, openPostgres } from './companies.ts'
import { exitWithParent, serve } from './service-process.ts'

/**
 * The demo's tickets company: a service over HTTP with its own database and process, written as its author would.
 * Environment variables contain the addresses of its database and its port, and the path of its journal.
 */
exitWithParent()
const { TICKETS_DATABASE = '', TICKETS_JOURNAL = '', TICKETS_PORT = '', TICKETS_SECRET = '' } = process.env
const pool = openPostgres(TICKETS_DATABASE, 16)

const tickets = await httpParticipant({
  name: 'tickets',
  cluster: CLUSTER,
  journal: TICKETS_JOURNAL,
  credentials: { secret: TICKETS_SECRET },
  async prepare({ gid }) {
    const found = await pool.query("select from tickets where gid = $1 and state = 'aside'", [gid])
    if (found.rowCount === 0) throw new Error('no ticket was reserved')
  },
  async commit({ gid }) {
    await pool.query("update tickets set state = 'issued' where gid = $1 and state = 'aside'", [gid])
  },
  async abort({ gid }) {
    await pool.query("delete from tickets where gid = $1 and state = 'aside'", [gid])
  },
})

serve(tickets, {
  port: Number(TICKETS_PORT),
  questions: tickets.node(),
  /** Reserves a ticket until the transaction is decided. */
  async book(ticket, booking) {
    await tickets.work(ticket, async ({ gid }) => {
      await pool.query("insert into tickets values ($1, $2, 'aside') on conflict do nothing", [gid, booking])
    })
  },
  async inDoubt() {
    const inDoubt = tickets.open().filter(({ state }) => state === 'inDoubt' || state === 'ending')
    return inDoubt.map(({ gid }) => gid)
  },
})
