import { setTimeout as pause } from 'node:timers/promises'
import type { Database } from '../../../test/isolation/database.support.ts'
import { preparedIn } from './databases.ts'

export const SAMPLE_MS = 250

/** When a branch was first and last seen prepared. */
export type Span = readonly [fromMs: number, toMs: number]

/** Lists the prepared branches from outside, to show how often a fault has interrupted a commit. */
export class InDoubtWatch {
  readonly #spans = new Map<string, Span>()
  readonly #watching: Promise<unknown>
  #isStopped = false

  constructor(databases: readonly Database[], nowMs: () => number) {
    this.#watching = Promise.all(databases.map((database) => this.#watch(database, nowMs)))
  }

  /** @returns the branches that two samples have seen. An undisturbed commit is much shorter */
  async stop(): Promise<Span[]> {
    this.#isStopped = true
    await this.#watching
    return [...this.#spans.values()].filter(([fromMs, toMs]) => toMs > fromMs)
  }

  async #watch(database: Database, nowMs: () => number): Promise<void> {
    for (; !this.#isStopped; await pause(SAMPLE_MS)) {
      const names = await preparedIn(database).catch(() => [])
      const atMs = nowMs()
      // The helpers of `globally serializable` are meant to stay prepared while the level is in use.
      for (const name of names.filter((each) => !each.startsWith('concordat-helper')))
        this.#spans.set(name, [this.#spans.get(name)?.[0] ?? atMs, atMs])
    }
  }
}
