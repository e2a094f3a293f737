import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, onTestFinished } from 'vitest'
import type { Logger } from '../../../src/base/index.ts'
import { Concordat } from '../../../src/client/index.ts'
import { LocalServers } from '../../../src/demo/local-databases/index.ts'
import { Sagas } from '../../../src/workflows/saga/index.ts'
import type { SagaSeams } from '../../../src/workflows/saga/sagas.ts'
import { fastFolder } from '../base/fast-folder.ts'
import type { Ledger } from './ledgers.ts'

export const quiet: Logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

export interface TestApplication {
  readonly servers: LocalServers
  readonly ledger: Ledger
  readonly concordat: Concordat
  /** Another process of the application. It is closed when the test ends. */
  start(seams?: SagaSeams): Sagas
  /** The words in its database that have this prefix. */
  found(beginning: string): Promise<readonly string[]>
}

/**
 * An application with a database of its own, for the tests of a file or a `describe`.
 *
 * @param openOthers its other databases, after the first one
 */
export function useApplication(
  open: (servers: LocalServers) => Promise<Ledger>,
  openOthers: () => Promise<readonly Ledger[]> = async () => [],
): TestApplication {
  const servers = new LocalServers()
  let directory = ''
  const parts = {} as { ledger: Ledger; concordat: Concordat }
  beforeAll(async () => {
    directory = mkdtempSync(join(fastFolder(), 'cdt-sagas-'))
    parts.ledger = await open(servers)
    const resources = [parts.ledger, ...(await openOthers())].map(({ resource }) => resource as never)
    parts.concordat = await Concordat.embedded({ data: directory, resources })
  })
  afterAll(async () => {
    await parts.concordat?.close()
    await servers.close()
    rmSync(directory, { recursive: true, force: true })
  })
  return {
    servers,
    get ledger() {
      return parts.ledger
    },
    get concordat() {
      return parts.concordat
    },
    start(seams) {
      const made = new Sagas(
        parts.concordat,
        { name: 'test', database: parts.ledger.resource, create: true, logger: quiet },
        seams,
      )
      onTestFinished(() => made.close())
      return made
    },
    found: async (beginning) => (await parts.ledger.words()).filter((word) => word.startsWith(beginning)),
  }
}
