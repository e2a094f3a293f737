import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeEach, describe } from 'vitest'
import { type Effect, type JournalWorld, journalContract } from '../../../lab/contracts/journal.contract.ts'
import { nodeDisk } from '../../wal/index.ts'
import { WalJournal } from './wal-journal.ts'

const root = mkdtempSync(join(tmpdir(), 'cdt-journal-'))

/** The service's store is separate from the journal. So its handlers may be called twice, as the journal requires. */
class WalWorld implements JournalWorld<undefined> {
  readonly directory = mkdtempSync(join(root, 'journal-'))
  readonly #store = new Map<string, Effect>()

  open({ clusterId, clock }: Parameters<JournalWorld<undefined>['open']>[0]): Promise<WalJournal> {
    return WalJournal.open({
      directory: this.directory,
      clusterId,
      disk: nodeDisk,
      clock,
      endedMax: 1_000,
      rewriteRecords: 1_000,
      onFailure: () => {},
    })
  }

  async setAside(_sql: undefined, gid: string): Promise<void> {
    this.#store.set(gid, 'aside')
  }

  async makeReal(_sql: undefined, gid: string): Promise<void> {
    if (this.#store.get(gid) === 'aside') this.#store.set(gid, 'real 1')
  }

  async drop(_sql: undefined, gid: string): Promise<void> {
    if (this.#store.get(gid) === 'aside') this.#store.delete(gid)
  }

  async effect(gid: string): Promise<Effect> {
    return this.#store.get(gid) ?? 'nothing'
  }
}

let world: WalWorld
beforeEach(() => {
  world = new WalWorld()
})
afterAll(() => rmSync(root, { recursive: true, force: true }))

describe('a journal in a directory', () => journalContract(() => world))
