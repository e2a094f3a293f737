import type { Group, Row, Shared } from './costs/rows.ts'
import { driveAccounts, openPool, type Transfer } from './lib/accounts.ts'
import { DurableFile } from './lib/disk.ts'

interface Options extends Pick<Shared, 'directory' | 'coordinators'> {
  readonly group: Group
  /** The first row of this process. */
  readonly row: Row
  readonly urls: readonly [string, string]
  readonly callers: number
}

interface GroupModule {
  openRows(shared: Shared, row: Row): Promise<Partial<Record<Row, Transfer>>>
}

const MODULES: Readonly<Record<Group, () => Promise<GroupModule>>> = {
  byHand: () => import('./costs/by-hand.ts'),
  adapter: () => import('./costs/adapter.ts'),
  context: () => import('./costs/context.ts'),
  client: () => import('./costs/client.ts'),
  decisionRow: () => import('./costs/decision-row.ts'),
}

/** A load process of `costs`: rows of one group, over the same pools. */
export async function open({ group, row, urls, callers, directory, coordinators }: Options) {
  const { openRows } = await MODULES[group]()
  // With a deciding database, recovery keeps one more session free.
  const pools = [openPool(urls[0], callers + 1), openPool(urls[1], callers + 1)] as const
  const transfers = await openRows({ pools, log: await DurableFile.create(directory), directory, coordinators }, row)
  return {
    async run(row: Row, seconds: number): Promise<{ readonly count: number; readonly elapsedMs: number }> {
      const { latencies, elapsedMs } = await driveAccounts(callers, seconds, transfers[row]!)
      return { count: latencies.length, elapsedMs }
    },
  }
}
