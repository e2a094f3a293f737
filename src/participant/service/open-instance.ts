import { resolve } from 'node:path'
import { deferred, parseClusterId, withPoints } from '../../base/index.ts'
import { JOURNAL_POINTS } from '../crash-points.ts'
import { drawId, drawNumber } from '../seams.ts'
import { BranchManager } from './branch-manager.ts'
import type { ServiceHandlers } from './handlers.ts'
import type { CheckedInstanceOptions, InstanceOptions, InstanceSeams } from './instance-options.ts'
import type { Journal } from './journal.ts'
import { LocalJournal } from './local-journal.ts'
import { BRANCH_MANAGER_DEFAULTS } from './options.ts'
import { WalJournal } from './wal-journal.ts'

/** An instance's branches, and `failed` of ServiceInstance. */
export interface OpenedInstance {
  readonly manager: BranchManager
  readonly failed: Promise<Error>
}

/** Opens an instance's journal and the branches in it. @throws what `WalJournal.open` and `SqlJournal.open` throw */
export async function openInstance<Sql>(
  instance: InstanceOptions<Sql>,
  { concurrency, logger }: CheckedInstanceOptions,
  isAskedAlone: boolean,
  seams: InstanceSeams,
): Promise<OpenedInstance> {
  const { clock, disk, later, journal: tuning } = seams
  const options = { ...BRANCH_MANAGER_DEFAULTS, concurrency }
  const shared = { name: instance.name, clusterId: parseClusterId(instance.clusterId), clock, logger }
  const { promise: failed, resolve: fail } = deferred<Error>()
  const openLocal = async (directory: string): Promise<LocalJournal> => {
    const place = { directory: resolve(directory), clusterId: shared.clusterId, disk }
    const seed = { clock, defer: later, random: () => drawId(seams), endedMax: options.endedMax }
    return new LocalJournal(await WalJournal.open({ ...place, ...seed, ...tuning, onFailure: fail }))
  }
  const journal = await (typeof instance.journal === 'string'
    ? openLocal(instance.journal)
    : instance.journal.open({ ...shared, openMax: options.openMax }))
  const manager = new BranchManager({
    ...shared,
    handlers: instance as ServiceHandlers<unknown>,
    journal: withPoints(journal as Journal<unknown>, JOURNAL_POINTS),
    isAskedAlone,
    seed: drawNumber(seams),
    options,
  })
  return { manager, failed }
}
