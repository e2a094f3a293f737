import { checkHistory, HistoryRecorder, type Operation, type Verdict } from '../../lab/history/index.ts'
import { Prng } from '../../src/base/index.ts'
import { pause } from '../support/waiting.support.ts'
import type { ListFleet } from './list-fleet.support.ts'

const CLIENTS = 8
const KEYS = 4
/** After this many appends a new key begins, so that lists stay short. */
const KEY_APPENDS = 60
const THINK_MS = 5

/** Clients that append to lists and read them, at random nodes, and a record of what they saw. */
export class ListClients {
  readonly #fleet: ListFleet
  readonly #recorder = new HistoryRecorder(CLIENTS + 1)
  readonly #prng: Prng
  readonly #clients: readonly Promise<void>[]
  #appends = 0
  #isOver = false
  /** The transactions that ended well. */
  done = 0

  constructor(fleet: ListFleet, seed: number) {
    this.#fleet = fleet
    this.#prng = new Prng(seed)
    this.#clients = Array.from({ length: CLIENTS }, (_, client) => this.#run(client))
  }

  /** Writes down what was done to the nodes. */
  fault(what: string, node: number): void {
    this.#recorder.fault(nowNs(), what, `${node}`)
  }

  /** Ends the clients, reads every list at every node, and judges. */
  async judge(): Promise<Verdict> {
    this.#isOver = true
    await Promise.all(this.#clients)
    const keys = Array.from({ length: this.#keyAt(this.#appends) + KEYS }, (_, key) => key)
    for (const node of this.#fleet.nodes) {
      const operations = keys.map((key): Operation => ({ kind: 'read', key, list: undefined }))
      while (!(await this.#transaction(CLIENTS, node, operations))) await pause(THINK_MS)
    }
    return checkHistory(this.#recorder.events)
  }

  async #run(client: number): Promise<void> {
    while (!this.#isOver) {
      const node = this.#fleet.nodes[this.#prng.below(3)]!
      const operations = Array.from({ length: 1 + this.#prng.below(3) }, () => this.#operation())
      if (await this.#transaction(client, node, operations)) this.done++
      await pause(THINK_MS)
    }
  }

  async #transaction(client: number, node: number, operations: readonly Operation[]): Promise<boolean> {
    this.#recorder.invoke(client, nowNs(), operations)
    const { type, operations: seen, error } = await this.#fleet.call(node, operations)
    this.#recorder.complete(client, nowNs(), type, seen, error)
    return type === 'ok'
  }

  #operation(): Operation {
    const key = this.#keyAt(this.#appends) + this.#prng.below(KEYS)
    if (this.#prng.below(2) === 0) return { kind: 'read', key, list: undefined }
    return { kind: 'append', key, value: ++this.#appends }
  }

  #keyAt(appends: number): number {
    return Math.floor(appends / KEY_APPENDS)
  }
}

function nowNs(): number {
  return Math.round(performance.now() * 1e6)
}
