import pg from 'pg'
import type * as client from '../src/client/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import { debit, driveAccounts, nextGid } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { DurableFile } from './lib/disk.ts'
import type { Stretch } from './lib/samples.ts'
import { SAVINGS_PATHS } from './services-savings.ts'

export interface ServicesOptions {
  readonly coordinators: readonly string[]
  readonly database: string
  /** The service's URL. */
  readonly savings: string
  readonly sessions: number
  readonly directory: string
}

/** `voted`: the service votes with its answer; `asked`: the coordinators ask for its vote. */
export type ServicesWay = 'voted' | 'asked' | 'handWritten'

const { Concordat, service } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')

/** The load process of `services`: one application that moves money from a database to a service. */
export async function open({ coordinators, database, savings: base, sessions, directory }: ServicesOptions) {
  // Sessions stay while another way is measured.
  const pool = new pg.Pool({ connectionString: database, max: sessions, idleTimeoutMillis: 0 })
  const concordat = new Concordat({ coordinators })
  const [accounts, savings] = [postgres(pool, { name: 'accounts' }), service('savings')]
  const log = await DurableFile.create(directory)
  /** Commit calls that no caller waits for. */
  const confirming = new Set<Promise<unknown>>()

  const withConcordat =
    (url: string) =>
    (id: number): Promise<void> =>
      concordat.transaction(async (tx) => {
        const [account, credit] = await Promise.all([tx.enlist(accounts), tx.enlist(savings)])
        const [answer] = await Promise.all([call(url, credit.headers()), account.query(debit(id))])
        credit.answered(answer)
      })

  const byHand = async (id: number): Promise<void> => {
    const gid = nextGid()
    const session = await pool.connect()
    const half = async (): Promise<void> => {
      await session.query('BEGIN')
      await session.query(debit(id))
      await session.query(`PREPARE TRANSACTION '${gid}'`)
    }
    await Promise.all([half(), call(base + SAVINGS_PATHS.handCredit, { transfer: gid })])
    await log.write()
    // As ours, it has its answer when its own database is done; the service hears the decision in the same moment.
    const confirmed = call(base + SAVINGS_PATHS.handCommit, { transfer: gid }).finally(() =>
      confirming.delete(confirmed),
    )
    confirming.add(confirmed)
    await session.query(`COMMIT PREPARED '${gid}'`)
    session.release()
  }

  const ways: Readonly<Record<ServicesWay, (id: number) => Promise<void>>> = {
    voted: withConcordat(base + SAVINGS_PATHS.creditAndVote),
    asked: withConcordat(base + SAVINGS_PATHS.credit),
    handWritten: byHand,
  }
  return {
    async run(way: ServicesWay, callers: number, seconds: number): Promise<Stretch> {
      const stretch = await driveAccounts(callers, seconds, ways[way])
      await Promise.all(confirming)
      return stretch
    },
    close: (): Promise<void> => concordat.close(),
  }
}

async function call(url: string, headers: Record<string, string>): Promise<Headers> {
  const answer = await fetch(url, { method: 'POST', headers })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`the service answered ${answer.status}: ${text}`)
  return answer.headers
}
