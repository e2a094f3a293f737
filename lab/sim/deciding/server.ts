import { parseGid } from '../../../src/base/index.ts'
import {
  type DatabaseAnswer,
  type DatabaseRequest,
  type Engine,
  ONLY_ROW,
  type Row,
  SERVER_TABLE,
  SimDatabase,
} from '../databases/index.ts'
import type { Channel } from '../kernel/types.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { SimChannel } from '../network/channel.ts'
import type { DecidingOracle } from './oracle.ts'
import { type Script, stepOf } from './script.ts'

/** Committed rows by table. */
export type Contents = Readonly<Record<string, readonly Row[]>>

export interface ServerParts {
  readonly world: SimWorld
  readonly script: Script
  readonly oracle: DecidingOracle
}

/** A database server whose statements pass the script, and whose commits the oracle sees. */
export class Server {
  /** Also the name of its process and its host. */
  readonly name: string
  readonly engine: Engine
  readonly timeline: string
  readonly database: SimDatabase
  /** Its synchronous standby does not answer: a commit that wrote is visible, but neither durable nor answered. */
  isStandbyStalled = false
  /** It will not start again. */
  isLost = false
  readonly #parts: ServerParts
  readonly #tables: readonly string[]
  /** The open transaction of each session. A branch has a txid. */
  readonly #sessions = new WeakMap<Channel, { txid?: string; hasWritten?: boolean }>()

  constructor(parts: ServerParts, name: string, engine: Engine, timeline: string, contents: Contents) {
    const { world, oracle } = parts
    this.#parts = parts
    this.name = name
    this.engine = engine
    this.timeline = timeline
    this.#tables = Object.keys(contents)
    this.database = new SimDatabase({
      ...{ name, engine, deadlockMs: 100, lockTimeoutMs: 2_000, mark: (what) => world.mark(what) },
      observer: {
        prepared() {},
        emptied() {},
        ended: (gid, how) => oracle.branchEnded(parseGid(gid)!.txid, name, how),
      },
    })
    this.database.faults.intercept = (...parameters) => this.#intercept(...parameters)
    this.replace(contents)
    this.start()
  }

  get contents(): Contents {
    return Object.fromEntries(this.#tables.map((table) => [table, this.rows(table)]))
  }

  rows(table: string): readonly Row[] {
    return this.database.store.committedRows(table)
  }

  /** Drops these tables and creates them again. No transaction may have locked their rows. */
  replace(contents: Contents): void {
    for (const [table, rows] of Object.entries(contents)) {
      this.database.store.createTable(table, 'key')
      this.database.store.load(table, rows)
    }
  }

  /** While it is set, clients reach a standby, which lists no branches. */
  set isStandby(isStandby: boolean) {
    this.replace({ [SERVER_TABLE]: [{ ...this.rows(SERVER_TABLE)[0], isStandby: Number(isStandby) }] })
  }

  start(): void {
    const { name, timeline, database } = this
    const { world } = this.#parts
    if (this.isLost || world.process(name) !== undefined) return
    database.crash()
    const { incarnation } = world.spawn({ name, host: name, main: (process) => database.serve(process) })
    // The identity of a PostgreSQL includes its start time.
    const id = this.engine === 'postgres' ? `${name}#${incarnation}` : name
    this.replace({ [SERVER_TABLE]: [{ key: ONLY_ROW, id, timeline }] })
  }

  kill(death: 'killed' | 'power' = 'killed'): void {
    this.#parts.world.process(this.name)?.kill(death)
    this.database.crash()
  }

  async #intercept(
    request: DatabaseRequest,
    channel: Channel,
    carryOut: () => Promise<DatabaseAnswer>,
  ): Promise<DatabaseAnswer | undefined> {
    const { world, script, oracle } = this.#parts
    const { process, peer } = channel as SimChannel
    if (request.kind === 'begin') this.#sessions.set(channel, {})
    const session = this.#sessions.get(channel) ?? {}
    if (request.kind === 'insert') session.txid = String(request.row.key)
    session.hasWritten ||= request.kind === 'insert' || request.kind === 'put'
    const step = stepOf(request, session.txid !== undefined)
    const fate = await script.fateOf({ step, from: peer.process.name, at: this.name })
    if (!process.alive || fate === 'drop') return undefined
    if (fate === 'terminate') return { kind: 'fatal', reason: 'killed' }
    const answer = fate === 'refuse' ? REFUSAL : await carryOut()
    if (step !== undefined) {
      world.note(this.name, () => `${peer.process.name} ${step}: ${JSON.stringify(request)} ${JSON.stringify(answer)}`)
    }
    if (request.kind === 'commit' && answer.kind === 'done' && answer.value === true && session.hasWritten) {
      if (this.isStandbyStalled) return new Promise(() => {})
      if (session.txid !== undefined) oracle.decided(session.txid)
    }
    if (fate === 'loseAnswer') return undefined
    return step === 'list' && this.rows(SERVER_TABLE)[0]?.isStandby === 1 ? { kind: 'done', value: [] } : answer
  }
}

const REFUSAL: DatabaseAnswer = { kind: 'refused', reason: 'nonsense' }
