// Decision logs beside the application's own.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeTxid, systemClock, type Txid } from '../../../src/base/index.ts'
import type { Concordat } from '../../../src/exports/concordat.ts'
import type { Application } from '../application.ts'
import { startCoordinator } from '../coordinator.ts'
import type { Untyped } from '../stacks/client.ts'
import { SIDE } from './operations.ts'

export interface Log {
  readonly concordat: Concordat
  close(): Promise<void>
}

export type OpenLog = (app: Application, resources: readonly Untyped[]) => Promise<Log>

const KEEP_MS = 3_600_000
/** A leader would otherwise move its watermark only every five seconds. */
const PERIOD_MS_MAX = 100

export const embeddedLog: OpenLog = async ({ load, logger }, resources) => {
  const data = mkdtempSync(resolve('log-'))
  const options = { data, resources, logger, strict: true }
  const concordat: Concordat = await (await load('concordat')).Concordat.embedded(options)
  return { concordat, close: () => concordat.close().then(() => rmSync(data, { recursive: true })) }
}

/** Its client claims no txids, like one before protocol 1.5, so other logs cannot tell its transactions from their own. */
export const unclaimedLog: OpenLog = async ({ load, logger, environment }) => {
  // The client commits an outbox's branch last. The resolver does not wait for the others.
  const resources = [{ name: SIDE, kind: 'postgres', url: environment.urls[SIDE] }]
  const { address, stop } = await startCoordinator(load, { resources, resolver: { scanMs: 100, graceMs: 100 } })
  const { Concordat, RemoteCoordinators } = await load('concordat')
  const { claim } = RemoteCoordinators.prototype
  RemoteCoordinators.prototype.claim = undefined
  const concordat: Concordat = new Concordat({ coordinators: address, logger, strict: true })
  RemoteCoordinators.prototype.claim = claim
  // A log refuses an unclaimed txid that is older than the log.
  await concordat.outcome(newTxid())
  return { concordat, close: () => concordat.close().then(stop) }
}

/** A log whose coordinator's clock can jump. */
export async function forgetfulLog({ load, logger }: Application): Promise<Log & { forget(): Promise<void> }> {
  let aheadMs = 0
  const { address, stop } = await startCoordinator(
    load,
    {},
    {
      ...systemClock,
      wallMs: () => systemClock.wallMs() + aheadMs,
      monotonicMs: () => systemClock.monotonicMs() + aheadMs,
      every: (periodMs, task) => systemClock.every(Math.min(periodMs, PERIOD_MS_MAX), task),
    },
  )
  const concordat: Concordat = new (await load('concordat')).Concordat({ coordinators: address, logger, strict: true })
  await concordat.outcome(newTxid())
  /** Moves the watermark past all earlier txids. It follows the log's own transactions, so this records an abort. */
  const forget = async (): Promise<void> => {
    const txid = newTxid()
    await concordat.outcome(txid, { presumeAbort: 'always' })
    aheadMs += 2 * KEEP_MS
    while ((await concordat.outcome(txid)) !== 'forgotten') await sleep(5)
  }
  return { concordat, forget, close: () => concordat.close().then(stop) }
}

function newTxid(): Txid {
  return makeTxid(Date.now(), randomBytes(10))
}
