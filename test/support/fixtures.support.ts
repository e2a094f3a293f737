import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { Namespaces } from '../../lab/support/fleet/namespaces.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { workspace } from '../../src/demo/local-databases/workspace.ts'

/** An empty folder that is removed with the test that runs now. */
export function testFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
  return folder
}

/**
 * An empty folder beside the servers' data, which is in memory if there is room.
 * It is for installations and for programs that are not under test, and is removed when this process exits.
 */
export function scratchFolder(): string {
  return mkdtempSync(join(workspace().path, 'f-'))
}

/** Database servers that stop with the test that runs now. */
export function testServers(): LocalServers {
  const servers = new LocalServers()
  onTestFinished(() => servers.close())
  return servers
}

/** A network for three nodes whose connections can be cut. It is removed with the test that runs now. */
export function testNamespaces(): Namespaces {
  const namespaces = new Namespaces(3)
  onTestFinished(() => namespaces.remove())
  return namespaces
}

/** A pool that ends with the test that runs now. It survives the loss of its idle sessions. */
export function testPool(config: pg.PoolConfig): pg.Pool {
  const pool = new pg.Pool(config)
  pool.on('error', () => {})
  onTestFinished(() => pool.end())
  return pool
}

/** Expects `work` to fail. @returns its error */
export function failure<Thrown = Record<string, unknown>>(work: Promise<unknown>): Promise<Thrown> {
  return work.then(
    () => expect.unreachable('it should have failed'),
    (thrown: unknown) => thrown as Thrown,
  )
}
