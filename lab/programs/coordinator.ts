import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { freePorts } from '../../src/demo/local-databases/free-ports.ts'
import type { Untyped } from './stacks/client.ts'

export interface LoneCoordinator {
  readonly address: string
  readonly cluster: string
  readonly server: Untyped
  stop(): Promise<void>
}

/** Callers sign their tickets with it. */
export const SECRET = 'a secret that the programs share'

/** Discards everything. */
export const logger = { debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

/**
 * One coordinator, reached over TCP. To a client, a larger fleet differs only in failovers, which other tests cover.
 *
 * @param load imports an entry point of the build under test
 * @param settings a part of its configuration file
 */
export async function startCoordinator(
  load: (entry: string) => Promise<Untyped>,
  settings: object,
): Promise<LoneCoordinator> {
  const { CoordinatorServer, loadConfig } = await load('server')
  const directory = mkdtempSync(resolve('log-'))
  const [cluster, address] = [`p${directory.slice(-6)}`, `127.0.0.1:${(await freePorts(1))[0]}`]
  const file = join(directory, 'concordat.yaml')
  const identity = { cluster, node: 1, data: join(directory, 'data'), members: [{ id: 1, address }] }
  writeFileSync(file, JSON.stringify({ ...identity, raft: { segmentBytes: 4 * 2 ** 20 }, ...settings }))
  const server = await CoordinatorServer.start(loadConfig(file), logger)
  const stop = async (): Promise<void> => {
    await server.stop()
    rmSync(directory, { recursive: true })
  }
  return { address, cluster, server, stop }
}
