import { mkdtempSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Core from '../../src/exports/concordat.ts'
import type { KeyValueStore } from '../../src/exports/kv.ts'
import type { Inbox, Outbox } from '../../src/exports/messages.ts'
import { type Invoke, startNest } from './callbacks/nest.ts'
import { Workers } from './callbacks/workers.ts'
import { type LoneCoordinator, logger, startCoordinator } from './coordinator.ts'
import { FaultProxy } from './fault-proxy.ts'
import { MYSQL_USER } from './inspector.ts'
import { type Setup, SIDES, type Side } from './program.ts'
import type { Untyped } from './stacks/client.ts'
import { type Database, openDatabase } from './stacks/database.ts'

/** Where an application runs. */
export interface Environment {
  /** The directory with the entry points of the build under test. */
  readonly entry: string
  readonly urls: Readonly<Record<Side, string>>
  /** A server of PostgreSQL that the application does not know. See `Setup.hasNeighbor`. */
  readonly neighborUrl?: string | undefined
  /** How long anything may take before it counts as a hang. */
  readonly patienceMs: number
}

/** Two wrapped databases with their outboxes and inboxes, and a Concordat. It uses only the package's public entry points. */
export interface Application {
  readonly setup: Setup
  readonly concordat: Core.Concordat
  readonly outside: typeof Core.outside
  readonly currentTransaction: typeof Core.currentTransaction
  readonly databases: Readonly<Record<Side, Database>>
  readonly store: KeyValueStore | undefined
  /** MongoDB has none. */
  readonly outboxes: Readonly<Record<Side, Outbox | undefined>>
  readonly inboxes: Readonly<Record<Side, Inbox | undefined>>
  /** Calls `work` as a NestJS method with the propagation `nested`, which needs no application of NestJS. */
  readonly nestedMethod: (work: () => Promise<unknown>) => Promise<unknown>
  /** The first call starts NestJS. */
  readonly nest: () => Promise<Invoke>
  readonly workers: Workers
  /** The transactions about which Concordat has logged a warning. */
  readonly warnedAbout: ReadonlySet<string | undefined>
  readonly proxies: Readonly<Record<Side, FaultProxy>>
  readonly environment: Environment
  /** Discards everything. */
  readonly logger: typeof logger
  /** Imports an entry point of the build under test. */
  readonly load: (entry: string) => Promise<Untyped>
  close(): Promise<void>
}

export async function bySide<T>(make: (side: Side) => T | Promise<T>): Promise<Record<Side, T>> {
  return { a: await make('a'), b: await make('b') }
}

/** Sets an environment variable, so a process can have only one application at a time. */
export async function openApplication(setup: Setup, environment: Environment): Promise<Application> {
  const { cell, stacks, poolSize } = setup
  const { patienceMs } = environment
  const urls = await bySide((side) => {
    const url = environment.urls[side]
    return kindOf(setup, side) === 'mysql' ? url.replace(/\/\/[^@]*@/, `//${MYSQL_USER}@`) : url
  })
  if (cell.internals === 'off') process.env.CONCORDAT_DRIVER_INTERNALS = 'off'
  else delete process.env.CONCORDAT_DRIVER_INTERNALS
  const proxies = await bySide((side) => new FaultProxy(urls[side]))
  const databases = await bySide(async (name) => {
    const kind = kindOf(setup, name)
    const wrap = (await load(environment, kind))[kind]
    const url = setup.hasProxy ? await proxies[name].listen() : urls[name]
    return openDatabase(
      stacks[name],
      url,
      poolSize,
      (pool) => wrap(pool, { name }),
      (entry) => load(environment, entry),
      name,
    )
  })

  const { Concordat, outside, currentTransaction }: typeof Core = await load(environment, 'concordat')
  const dataDir = mkdtempSync(resolve('log-'))
  const resources = SIDES.map((side) => databases[side].resource)
  const warnedAbout = new Set<string | undefined>()
  const warn = ({ txid }: { readonly txid?: string }): void => void warnedAbout.add(txid)
  const options = { logger: { ...logger, warn }, timeoutMs: patienceMs }
  const fleet = cell.mode === 'fleet' ? await startFleet(setup, environment) : undefined
  const concordat = await {
    deciding: () =>
      new Concordat({ ...options, decideIn: databases[setup.decideIn].resource, resources, create: true }),
    embedded: () => Concordat.embedded({ ...options, data: dataDir, resources }),
    fleet: () => new Concordat({ ...options, coordinators: fleet!.address }),
  }[cell.mode]()
  const participant = setup.hasStore ? await startStore(environment, fleet!, dataDir) : undefined

  const { inbox, outbox } = await load(environment, 'messages')
  const outboxes = await bySide(async (side) => {
    if (stacks[side].server === 'mongodb') return undefined
    const made: Outbox = outbox(concordat, { database: databases[side].resource, name: 'programs', create: true })
    if (!setup.isCold) await made.list()
    return made
  })
  const inboxes = await bySide(async (side) => {
    if (stacks[side].server === 'mongodb') return undefined
    const made: Inbox = inbox(concordat, { database: databases[side].resource, name: 'programs', create: true })
    if (!setup.isCold) await outside(() => made.once('first', () => {}))
    return made
  })
  const nestedMethod = async (value: () => Promise<unknown>): Promise<unknown> => {
    const { GlobalTransaction } = await load(environment, 'nestjs')
    const descriptor = { value }
    GlobalTransaction({ propagation: 'nested' })(class Service {}.prototype, 'work', descriptor)
    return descriptor.value()
  }
  const loadEntry = (name: string): Promise<Untyped> => load(environment, name)
  let nest: Promise<Invoke> | undefined
  const workers = new Workers({ concordat, database: databases.a.resource, logger, load: loadEntry, outside })
  const close = async (): Promise<void> => {
    await workers.close()
    await bySide((side) => outboxes[side]?.close())
    await concordat.close()
    await participant?.close()
    await fleet?.stop()
    await bySide((side) => databases[side].close())
    await bySide((side) => proxies[side].close())
    rmSync(dataDir, { recursive: true })
  }
  return {
    setup,
    concordat,
    outside,
    currentTransaction,
    databases,
    store: participant?.store,
    outboxes,
    inboxes,
    nestedMethod,
    nest: () => (nest ??= outside(() => startNest(concordat, loadEntry))),
    workers,
    warnedAbout,
    proxies,
    environment,
    logger,
    load: loadEntry,
    close,
  }
}

function startFleet(setup: Setup, environment: Environment): Promise<LoneCoordinator> {
  const resources = SIDES.map((name) => ({ name, kind: kindOf(setup, name), url: environment.urls[name] }))
  return startCoordinator((entry) => load(environment, entry), { resources, resolver: { scanMs: 500 } })
}

async function startStore(
  environment: Environment,
  { address, cluster }: LoneCoordinator,
  directory: string,
): Promise<Untyped> {
  const { keyValueParticipant } = await load(environment, 'participant')
  return keyValueParticipant({ name: 'store', coordinators: address, cluster, data: join(directory, 'store') })
}

function kindOf({ stacks }: Setup, side: Side): 'postgres' | 'mysql' | 'mongodb' {
  const { server } = stacks[side]
  return server === 'mariadb' ? 'mysql' : server
}

function load({ entry }: Environment, name: string): Promise<Untyped> {
  return import(pathToFileURL(join(entry, `${name}.js`)).href)
}
