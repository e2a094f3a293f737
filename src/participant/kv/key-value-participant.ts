import { resolve } from 'node:path'
import {
  awake,
  ConcordatError,
  parseClusterId,
  parseNodeId,
  sleep,
  type Timer,
  TrustedTime,
  txidTimeMs,
} from '../../base/index.ts'
import {
  KeyValueStore,
  KV_LISTENER_LIMITS,
  KvBranchRegistry,
  KvEngine,
  KvSession,
  type KvStatus,
  LocalChannel,
  listenForKv,
} from '../../databases/kv/index.ts'
import type { Listener } from '../../protocol/wire/index.ts'
import { type Disk, readWhole, writeWhole } from '../../wal/index.ts'
import { ConnectedEndpoint } from '../endpoint/connected-endpoint.ts'
import { participantSeams, randomIdBytes, randomNumber } from '../seams.ts'
import { KvBranchManager } from './kv-branch-manager.ts'
import type { KeyValueSeams } from './options.ts'
import { type CheckedKeyValueOptions, checkKeyValueOptions, type KeyValueParticipantOptions } from './options.ts'
import { WaitReporter } from './wait-reporter.ts'

/**
 * Limits of the interval between two removals of old outcomes, each of which writes a record. It is `keepMs` in
 * between.
 */
const FORGET_EVERY_MS = { min: 1_000, max: 60_000 }
/** How long `close` waits for open branches. */
const DRAIN_MS = 5_000
const DRAIN_POLL_MS = 20
/** Timeout of calls to `store` outside of transactions. */
const STORE_TIMEOUT_MS = 15_000

/** Always 1, because a data directory belongs to one participant. */
const NODE_ID = parseNodeId(1)

interface Parts {
  readonly seams: KeyValueSeams
  readonly options: CheckedKeyValueOptions
  readonly kv: KvEngine
  readonly time: TrustedTime
  readonly branches: KvBranchRegistry
  readonly manager: KvBranchManager
  readonly endpoint: ConnectedEndpoint
  readonly waits: WaitReporter
  readonly failed: Promise<Error>
  readonly startedMs: number
}

/**
 * A key-value store: its data, its port, and its connections to the coordinators. Created by
 * `keyValueParticipant`.
 */
export class KeyValueParticipant {
  /** Resolves with a fatal error of the log or data. The participant stops voting: restart the process. */
  readonly failed: Promise<Error>
  /** The store for applications in this process, in transactions or outside of them. Uses no connection. */
  readonly store: KeyValueStore
  readonly #parts: Parts
  readonly #forgetting: Timer
  #listener: Listener | undefined
  #isOpen = false
  #closing: Promise<void> | undefined

  private constructor(parts: Parts) {
    const { options, branches, kv, time, failed, endpoint, waits, seams } = parts
    const { clock, randomFill } = seams
    this.#parts = parts
    this.failed = failed
    const channel = new LocalChannel(options.name, new KvSession(branches))
    this.store = new KeyValueStore({
      name: options.name,
      address: 'this process',
      channel,
      timeoutMs: STORE_TIMEOUT_MS,
      clock,
      randomFill,
    })
    const { keepMs } = options
    const { min, max } = FORGET_EVERY_MS
    this.#forgetting = clock.every(Math.min(Math.max(keepMs, min), max), () => {
      const beforeMs = Math.floor((time.nowMs() ?? 0) - keepMs)
      // `failed` reports the error.
      if (beforeMs > kv.forgottenBeforeMs) kv.forgetBefore(beforeMs).catch(() => undefined)
    })
    // Disconnect, so that callers don't wait for answers that never come.
    void failed.then(async () => {
      clock.cancel(this.#forgetting)
      waits.stop()
      await this.#listener?.close()
      await endpoint.disconnect()
    })
  }

  /** @internal See `keyValueParticipant`. */
  static async start(
    options: KeyValueParticipantOptions,
    given: Partial<KeyValueSeams> = {},
  ): Promise<KeyValueParticipant> {
    const seams = participantSeams(given)
    const { clock, disk, later: defer, segmentBytesMax } = seams
    const checked = checkKeyValueOptions(options)
    const { name, cluster, logger, rules, limits, keepMs } = checked
    const endpoint = new ConnectedEndpoint({ ...options, cluster, logger }, seams)
    const clusterId = parseClusterId(cluster)
    const directory = resolve(options.data)
    const { promise: failed, resolve: onFailure } = Promise.withResolvers<Error>()
    await claimDirectory(disk, directory, name)
    const store = await seams.openStore?.(`${directory}/data`)
    const machine = { clock, disk, defer, random: () => randomIdBytes(seams), store, segmentBytesMax }
    const identity = { clusterId, nodeId: NODE_ID }
    // Must finish before the port opens, so that branches in doubt have their locks again.
    const kv = await KvEngine.open({ ...limits, ...machine, directory, identity, rules, onFailure })
    const time = new TrustedTime(clock, kv.forgottenBeforeMs > 0 ? kv.forgottenBeforeMs + keepMs : undefined)
    const branches = new KvBranchRegistry({
      kv,
      name,
      clusterId,
      clock,
      limits: { ...KV_LISTENER_LIMITS, ...limits },
      status: () => participant.status(),
      onBegin: (txid) => time.observe(txidTimeMs(txid)),
    })
    const manager = new KvBranchManager({ kv, branches, clock, logger })
    const waits = new WaitReporter({ kv, coordinators: endpoint.coordinators, clock })
    const startedMs = clock.monotonicMs()
    const parts = { seams, options: checked, kv, time, branches, manager, endpoint, waits, failed, startedMs }
    const participant: KeyValueParticipant = new KeyValueParticipant(parts)
    try {
      await participant.#open()
      return participant
    } catch (error) {
      await participant.close()
      throw error
    }
  }

  /** The port for applications; 0 if it does not listen. */
  get port(): number {
    return this.#listener?.port ?? 0
  }

  /** Open branches, branches in doubt, and resources in use. */
  status(): KvStatus {
    const { options, kv, branches, manager, startedMs, seams } = this.#parts
    return {
      name: options.name,
      cluster: options.cluster,
      uptimeMs: Math.round(seams.clock.monotonicMs() - startedMs),
      connections: this.#listener?.connections.size ?? 0,
      open: branches.openCount,
      transactions: kv.transactions,
      log: { bytesOnDisk: kv.logBytesOnDisk, spaceLow: kv.spaceLow },
      residentBytes: process.memoryUsage.rss(),
      ...manager.status(),
    }
  }

  /**
   * Refuses new branches, waits up to 5 s for open ones, rolls back those that have not voted, and closes everything.
   * Branches in doubt stay in doubt, and have their locks again after the next start.
   */
  close(): Promise<void> {
    this.#closing ??= awake(this.#parts.seams.clock, () => this.#close())
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #open(): Promise<void> {
    const { options, branches, kv, manager, endpoint, waits, seams } = this.#parts
    const { listen, tls, logger } = options
    if (listen !== undefined) {
      this.#listener = await listenForKv({
        branches,
        incarnation: randomNumber(seams),
        network: seams.network,
        ...listen,
        tls: tls?.ca === undefined ? tls : { ...tls, requestClientCertificate: true },
        logger,
      })
    }
    endpoint.start(manager)
    waits.start()
    this.#isOpen = true
    const { inDoubtCount } = kv
    const where = this.#listener === undefined ? 'in this process' : `on port ${this.port}`
    logger.info(
      { data: options.data, inDoubt: inDoubtCount },
      `participant ${options.name} is ready ${where}; ${inDoubtCount} branches are in doubt`,
    )
  }

  async #close(): Promise<void> {
    const { branches, endpoint, waits, kv, seams } = this.#parts
    seams.clock.cancel(this.#forgetting)
    branches.drain()
    // If the start failed, there are no clients to wait for.
    if (this.#isOpen) await Promise.race([this.#drained(), this.failed])
    branches.close()
    await this.#listener?.close()
    waits.stop()
    await endpoint.close()
    await kv.close()
  }

  async #drained(): Promise<void> {
    const { branches, kv, seams } = this.#parts
    const { clock } = seams
    const dueMs = clock.monotonicMs() + DRAIN_MS
    while (branches.openCount + kv.inDoubtCount > 0 && clock.monotonicMs() < dueMs) {
      await sleep(clock, DRAIN_POLL_MS)
    }
  }
}

/**
 * Runs a key-value store in this process; `concordat participant kv` runs one in its own process. Needs the
 * package `lmdb`.
 *
 * @param seams only for the simulator
 * @throws InvalidOptionsError, KvInvalidError; KvNameChangedError, WalIdentityError if the data belongs to another
 * participant or cluster; WalLockedError while another process uses it; other errors of log, data or port
 * @example
 * import { keyValueParticipant } from 'concordat/participant'
 *
 * const accounts = await keyValueParticipant({
 *   name: 'accounts',
 *   coordinators: ['10.0.0.1:7400'],
 *   cluster: 'trips',
 *   data: './accounts',
 *   listen: '127.0.0.1:7500',
 * })
 * await concordat.transaction(() => accounts.store.add('account/ann', -40))
 */
export function keyValueParticipant(
  options: KeyValueParticipantOptions,
  seams: Partial<KeyValueSeams> = {},
): Promise<KeyValueParticipant> {
  return awake(seams.clock, () => KeyValueParticipant.start(options, seams))
}

/**
 * The data belongs to a participant with another name. The coordinators send decisions for its branches to that name.
 */
export class KvNameChangedError extends ConcordatError {
  readonly code = 'KV_NAME_CHANGED'

  constructor(directory: string, found: string, wanted: string) {
    super(
      `${directory} has the data of participant ${found}, but this is ${wanted}. Nothing was changed. Start it with its ` +
        'old name, because decisions for its branches in doubt go to that name, or use another directory',
    )
  }
}

/** Stores the participant's name in its directory, or checks it. @throws KvNameChangedError, and errors of the disk */
export async function claimDirectory(disk: Disk, directory: string, name: string): Promise<void> {
  await disk.makeDirectory(directory)
  const path = `${directory}/name`
  if (!(await disk.list(directory)).includes('name')) return writeWhole(disk, path, Buffer.from(name))
  const found = (await readWhole(disk, path)).toString()
  if (found !== name) throw new KvNameChangedError(directory, found, name)
}
