import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Send } from '../../databases/sql/index.ts'
import { MessageTablesError } from './errors.ts'
import type { OutboxSettings } from './outbox-options.ts'
import type { OutboxTable } from './storage/outbox-table.ts'

const REMEDY =
  "Give each application's outbox its own name. If this is one application, set the same name and table in all of its processes"

/** The unnamed outboxes that have started in this process, by database. */
const started = new WeakMap<object, Set<OutboxSettings>>()

/**
 * A publisher delivers every message in its table to its own broker, whichever process sent it, so a table must belong
 * to a single application. The option `name` enforces that. Without a name, a publisher only warns if the previous
 * publisher appears to belong to a different application.
 */
export class Ownership {
  readonly #table: OutboxTable
  readonly #settings: OutboxSettings

  constructor(table: OutboxTable, settings: OutboxSettings) {
    this.#table = table
    this.#settings = settings
  }

  /** Called before publishing. @throws MessageTablesError if the tables belong to an outbox with another name */
  async claim(): Promise<void> {
    const { table, name, logger } = this.#settings
    if (name !== undefined)
      return this.#refuseOther(await this.#table.runPlain((send) => this.#table.meta.claim(send, 'owner', name)))
    // Publishing does not require the INSERT privilege on the meta table, so a failure here must not prevent it.
    const other =
      this.#otherInProcess() ?? (await this.#table.runPlain((send) => this.#otherInTable(send)).catch(() => undefined))
    if (other === undefined) return
    logger.warn({ table }, `${table} is also used by ${other}, and each publishes the messages of both. ${REMEDY}`)
  }

  /** Called before sending. @throws MessageTablesError if the tables belong to an outbox with another name */
  async verify(send: Send): Promise<void> {
    this.#refuseOther(await this.#table.meta.read(send, 'owner'))
  }

  release(): void {
    started.get(this.#settings.database)?.delete(this.#settings)
  }

  #refuseOther(owner: string | undefined): void {
    const { table, name } = this.#settings
    if (owner === undefined || owner === name) return
    throw new MessageTablesError(
      `${table} belongs to the outbox named "${owner}", so "${name}" can't use it; give each name its own table`,
    )
  }

  #otherInProcess(): string | undefined {
    const { database, table, publish } = this.#settings
    const others = started.getOrInsertComputed(database, () => new Set()).add(this.#settings)
    const isShared = [...others].some((other) => other.table === table && other.publish !== publish)
    return isShared ? 'another outbox of this process with a different publish function' : undefined
  }

  async #otherInTable(send: Send): Promise<string | undefined> {
    const { meta } = this.#table
    const owner = await meta.read(send, 'owner')
    if (owner !== undefined) return `the outbox named "${owner}"`
    const own = formatProgram(thisProgram(this.#settings.publish))
    const last = await meta.claim(send, 'program', own)
    if (last === own) return undefined
    await meta.replace(send, 'program', own)
    const other = parseProgram(last)
    if (!isOtherApplication(other, parseProgram(own))) return undefined
    return `${other.script} of the package "${other.packageName}"`
  }
}

/** A heuristic identity for an application whose outbox has no `name`. Used only for a warning. */
interface Program {
  /** From the nearest package.json. */
  readonly packageName: string
  readonly script: string
  /** A hash of the source of the function `publish`. */
  readonly publishHash: string
}

function thisProgram(publish: unknown): Program {
  const script = process.argv[1] ?? ''
  return {
    packageName: packageNameIn(script === '' ? process.cwd() : dirname(script)),
    script: basename(script),
    publishHash: createHash('sha256').update(String(publish)).digest('hex').slice(0, 8),
  }
}

/** At most 110 characters. */
function formatProgram({ packageName, script, publishHash }: Program): string {
  return [packageName.slice(-60), script.slice(-40), publishHash].map((part) => part.replaceAll('|', '')).join('|')
}

function parseProgram(text: string): Program {
  const [packageName = '', script = '', publishHash = ''] = text.split('|')
  return { packageName, script, publishHash }
}

/**
 * A deploy may change `publish`, and a web server and its worker share it. So within one package, both the script and
 * `publish` must differ.
 */
function isOtherApplication(a: Program, b: Program): boolean {
  return a.packageName !== b.packageName || (a.script !== b.script && a.publishHash !== b.publishHash)
}

function packageNameIn(folder: string): string {
  try {
    const { name } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { readonly name?: unknown }
    if (typeof name === 'string') return name
  } catch {
    // No readable package.json in this folder.
  }
  return dirname(folder) === folder ? '' : packageNameIn(dirname(folder))
}
