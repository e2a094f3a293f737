// What the replicas and the scenarios share: the accounts, and the journal in which replicas record what they did.
import { closeSync, fstatSync, openSync, readSync } from 'node:fs'

/** In each database. */
export const ACCOUNTS = 200
export const BALANCE = 1_000

export interface Account {
  readonly database: string
  readonly id: number
}

/** A tenant's name begins with that of its server. */
export function serverNameOf(database: string): string {
  return database.split('_')[0]!
}

export interface Transfer {
  readonly txid: string
  readonly pid: number
  readonly from: Account
  readonly to: Account
  readonly begunMs: number
  /** When all its branches were prepared. */
  readonly preparedMs?: number
  readonly endedMs?: number
  /** `committed`, or the code of its error, with the reason of an abort. Undefined while it runs, or if its replica has died. */
  readonly result?: string
  /** What `outcome()` has answered, in any replica. */
  readonly outcomes?: readonly string[]
}

export const UNKNOWN = 'TXN_OUTCOME_UNKNOWN'

/** One line of JSON. Replicas append it synchronously, so it survives their death. */
export type JournalEntry =
  | ({ readonly kind: 'transfer'; readonly txid: string } & Partial<Transfer>)
  | { readonly kind: 'warning'; readonly message: string }
  | { readonly kind: 'crash'; readonly txid: string; readonly atMs: number }

/** Reads the file while replicas append to it. */
export class Journal {
  readonly path: string
  readonly #transfers = new Map<string, Transfer>()
  readonly #warnings: string[] = []
  #crash: { readonly txid: string; readonly atMs: number } | undefined
  #position = 0

  constructor(path: string) {
    this.path = path
    closeSync(openSync(path, 'wx'))
  }

  get transfers(): readonly Transfer[] {
    return [...this.#read().#transfers.values()]
  }

  get committed(): readonly Transfer[] {
    return this.transfers.filter(({ result }) => result === 'committed')
  }

  /** The warnings of the replicas' processes. */
  get warnings(): readonly string[] {
    return this.#read().#warnings
  }

  /** The latest transfer in whose commit a replica has killed itself or a server. */
  get lastCrash(): { readonly transfer: Transfer; readonly atMs: number } {
    const { txid, atMs } = this.#read().#crash!
    return { transfer: this.get(txid), atMs }
  }

  get(txid: string): Transfer {
    return this.#read().#transfers.get(txid)!
  }

  #read(): this {
    const file = openSync(this.path, 'r')
    const bytes = Buffer.alloc(fstatSync(file).size - this.#position)
    const length = bytes.subarray(0, readSync(file, bytes, { position: this.#position })).lastIndexOf('\n') + 1
    closeSync(file)
    this.#position += length
    for (const line of bytes.toString('utf8', 0, length).split('\n')) if (line !== '') this.#apply(line)
    return this
  }

  #apply(line: string): void {
    // SIGKILL may cut a write at a page boundary. What that entry announced has then not happened.
    const entry = JSON.parse(line.slice(line.lastIndexOf('{"kind":'))) as JournalEntry
    if (entry.kind === 'warning') this.#warnings.push(entry.message)
    else if (entry.kind === 'crash') this.#crash = entry
    else {
      const known = this.#transfers.get(entry.txid)
      const outcomes = [...(known?.outcomes ?? []), ...(entry.outcomes ?? [])]
      this.#transfers.set(entry.txid, { ...known, ...entry, outcomes } as Transfer)
    }
  }
}
