import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { Application, type Command } from './application.ts'
import type { NodeWay } from './node-application.ts'

export const TITLES = {
  byHand: 'hand-written, no recovery',
  deciding: 'Concordat, deciding database',
  embedded: 'Concordat, embedded',
  fleet: 'Concordat, three coordinators',
  narayana: 'Narayana, Artemis journal',
  atomikos: 'Atomikos',
} as const

export type Name = keyof typeof TITLES

export const NAMES = Object.keys(TITLES) as Name[]
/** The other transaction managers, which Concordat is compared with. */
export const PEERS: readonly Name[] = ['narayana', 'atomikos']

/** One way to make transfers, with its application and a database of its own on both servers. */
export interface Contender {
  readonly name: Name
  readonly application: Application
}

/** What the applications are started with. */
export interface Setting {
  /** Each gets a folder in it. */
  readonly directory: string
  readonly servers: readonly [LocalServer, LocalServer]
  readonly coordinators: readonly string[]
  readonly classPath: string
}

/** Starts the application of one contender. */
export async function startContender(name: Name, setting: Setting): Promise<Contender> {
  const folder = join(setting.directory, name)
  await mkdir(folder)
  const application = new Application({ ...commandOf(name, folder, setting), logFile: `${folder}.log` })
  await application.start()
  return { name, application }
}

function commandOf(name: Name, folder: string, setting: Setting): Omit<Command, 'logFile'> {
  switch (name) {
    case 'narayana':
      return java('Narayana', folder, setting, name)
    case 'atomikos':
      return java('Atomikos', folder, setting, name)
    default:
      return node(name, folder, setting)
  }
}

function java(main: string, folder: string, { classPath, servers }: Setting, database: Name): Omit<Command, 'logFile'> {
  const urls = servers.map(({ host, port, user }) => `jdbc:postgresql://${host}:${port}/${database}?user=${user}`)
  return { program: 'java', args: ['-cp', classPath, main, folder, ...urls] }
}

function node(way: NodeWay, folder: string, { servers, coordinators }: Setting): Omit<Command, 'logFile'> {
  const file = fileURLToPath(new URL('node-application.ts', import.meta.url))
  const urls = servers.map((server) => server.url(way))
  const args = ['--import', 'ts-blank-space/register', file, way, folder, ...urls]
  return { program: process.execPath, args: way === 'fleet' ? [...args, ...coordinators] : args }
}
