import { setTimeout } from 'node:timers/promises'
import { ConcordatError } from '../base/index.ts'
import { participant, postgresJournal } from '../participant/index.ts'
import { CLUSTER, openPostgres } from './companies.ts'
import { exitWithParent, serve } from './service-process.ts'

/**
 * One instance of the demo's insurance company: a service that connects to the coordinators itself. Its journal is in
 * the database with its policies, so each instance can finish what another one left. Environment variables contain the
 * addresses of its database, its port and the coordinators.
 */
exitWithParent()
const { INSURANCE_DATABASE = '', INSURANCE_COORDINATORS = '', INSURANCE_PORT = '' } = process.env
const pool = openPostgres(INSURANCE_DATABASE, 16)

/**
 * The journal is in the same database, so no handler runs again after it has succeeded. These handlers depend on that.
 */
const start = () =>
  participant({
    name: 'insurance',
    coordinators: INSURANCE_COORDINATORS,
    cluster: CLUSTER,
    journal: postgresJournal(pool, { create: true }),
    // The offer is in the same database as the journal, so nothing can prevent it from becoming a policy.
    prepare() {},
    async commit({ gid }, sql) {
      await sql.query('insert into policies select booking, premium from offers where gid = $1', [gid])
    },
    async abort({ gid }, sql) {
      await sql.query('delete from offers where gid = $1', [gid])
    },
  })

const insurance = await start().catch(retryStart)

serve(insurance, {
  port: Number(INSURANCE_PORT),
  async book(ticket, booking, query) {
    await insurance.work(ticket, async ({ gid }, sql) => {
      await sql.query('insert into offers values ($1, $2, $3)', [gid, booking, query.get('premium')])
    })
  },
  /** The branches that this service has promised to commit. */
  async inDoubt() {
    const sql = "select gid from concordat_journal where participant = 'insurance' and state = 'prepared'"
    return (await pool.query<{ gid: string }>(sql)).rows.map(({ gid }) => gid)
  },
})

/** The database may have been killed too, in which case it restarts soon. */
async function retryStart(error: unknown): ReturnType<typeof start> {
  if (!(error instanceof ConcordatError && error.retryable)) throw error
  await setTimeout(200)
  return start().catch(retryStart)
}
