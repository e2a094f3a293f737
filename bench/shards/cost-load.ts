import { drive, perSecondOf } from '../lib/samples.ts'
import { type ApplicationOptions, type Database, openApplication } from './application.ts'
import { ACCOUNTS } from './transfers.ts'

/** The load process of the cost scenarios. A transfer is one `UPDATE` in each of two databases, sent at the same time. */
export function open(options: ApplicationOptions) {
  const { concordat, database } = openApplication(options)
  const update = (name: string, amount: number, id: number): Promise<unknown> =>
    (database(name) as Database).query(`update accounts set balance = balance + ${amount} where id = ${id}`)
  const transfer = async (from: string, to: string, id: number): Promise<void> => {
    await concordat.transaction(() => Promise.all([update(from, -1, id), update(to, 1, id)]))
  }
  let made = 0
  /** Each caller has accounts of its own. */
  const run = (from: string, to: string, callers: number, seconds: number) =>
    drive(callers, seconds, (caller) =>
      transfer(from, to, caller + callers * (++made % Math.floor(ACCOUNTS / callers))),
    )
  return {
    transfer,
    rate: async (from: string, to: string, callers: number, seconds: number): Promise<number> =>
      perSecondOf(await run(from, to, callers, seconds)),
    latencies: async (from: string, to: string, seconds: number): Promise<readonly number[]> =>
      (await run(from, to, 1, seconds)).latencies,
  }
}
