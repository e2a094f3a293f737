import { createHash } from 'node:crypto'
import type { Send } from '../../../databases/sql/index.ts'
import { VERSION_NOTE } from './notes.ts'
import type { Runnable } from './saga-rows.ts'
import { OPEN, type SagaTables, unlessMissing, WAKE } from './tables.ts'

/** Sagas of one name and version that should be running, but that no running process can continue. */
export interface StrandedSagas {
  readonly name: string
  /** The lowest `version` of the code that may continue them; 0 if any may. */
  readonly version: number
  /** The highest version that running processes have; undefined if none runs sagas of this name. */
  readonly runningVersion: number | undefined
  readonly count: number
  /** Since when the first of them has been due, in ms since 1970. */
  readonly sinceMs: number
}

/** How often a runner announces its code. */
export const ANNOUNCE_MS = 3_000
/** Code is gone when no runner has announced it for this long. A saga is overdue after the same time. */
const GONE_MS = 8_000
/** A saga that no runner has had yet may wait longer: a deploy may reach the web servers before the workers. */
const UNCLAIMED_MS = 60_000
/** No runner's name begins like this, and earlier releases read only the rows of runners. */
const PREFIX = '#code:'

/**
 * Which code the running processes have. For each name and version, a row of the runner table holds the last time at
 * which any runner had it. The row outlives its runners, so that a restart is not mistaken for a rollback.
 */
export class CodeRegistry {
  readonly #tables: SagaTables

  constructor(tables: SagaTables) {
    this.#tables = tables
  }

  async announce(send: Send, codes: readonly Runnable[]): Promise<void> {
    if (codes.length === 0) return
    const { runner, now, replacing } = this.#tables
    // Sorted, so that two runners can't deadlock.
    const ids = codes.map(({ name, version }) => prefixOf(name) + version).sort()
    const rows = ids.map(() => `(?, ${now})`).join(', ')
    await send(`INSERT INTO ${runner} (id, seen_ms) VALUES ${rows} ${replacing('id', ['seen_ms'])}`, ...ids)
  }

  /** Reads only sagas that are due, through the indexes that runners use. @param only considers this saga alone */
  async stranded(send: Send, only?: { readonly name: string; readonly id: string }): Promise<readonly StrandedSagas[]> {
    const overdue = await unlessMissing(this.#overdue(send, only))
    if (overdue.length === 0) return []
    const versionsOf = await this.#running(send)
    return overdue.flatMap((group) => {
      const versions = versionsOf(group.name)
      const runningVersion = versions.length === 0 ? undefined : Math.max(...versions)
      return (runningVersion ?? -1) < group.version ? { ...group, runningVersion } : []
    })
  }

  /** The version that a saga needs, if it should be running and has no live runner. Otherwise 0. Unlike `stranded`, it answers at once. */
  async awaitedVersion(send: Send, name: string, id: string): Promise<number> {
    const { saga, runner, now } = this.#tables
    const text = `SELECT ${this.#version} FROM ${saga} s LEFT JOIN ${runner} r ON r.id = s.runner WHERE s.name = ? AND s.id = ?
      AND s.state IN (${OPEN}) AND (r.id IS NULL OR r.seen_ms < ${now} - ${ANNOUNCE_MS})`
    const [row] = await unlessMissing(send(text, name, id).then(({ rows }) => rows))
    return Number(row?.[0] ?? 0)
  }

  async #overdue(send: Send, only: { readonly name: string; readonly id: string } | undefined) {
    const { saga, runner, event, now } = this.#tables
    const [own, values] = only === undefined ? ['', []] : ['AND s.name = ? AND s.id = ?', [only.name, only.id]]
    const limitMs = `CASE WHEN s.epoch = 1 AND s.runner IS NULL THEN ${UNCLAIMED_MS} ELSE ${GONE_MS} END`
    // Only with a constant does the planner know that few sagas are due, and use the index.
    const nowMs = Number((await send(`SELECT ${now}`)).rows[0]![0])
    const { rows } = await send(
      `SELECT name, version, count(*), min(due_ms) FROM (
        SELECT s.name, ${this.#version} AS version, GREATEST(s.changed_ms, COALESCE(r.seen_ms, 0)) AS due_ms
        FROM ${saga} s LEFT JOIN ${runner} r ON r.id = s.runner WHERE s.state IN (${OPEN}) ${own}
        AND GREATEST(s.changed_ms, COALESCE(r.seen_ms, 0)) < ${nowMs} - ${limitMs}
        UNION ALL
        SELECT s.name, ${this.#version}, e.due_ms FROM ${event} e JOIN ${saga} s ON s.name = e.name AND s.id = e.id
        WHERE e.event = '${WAKE}' AND e.due_ms < ${nowMs - GONE_MS} AND s.state = 'waiting' ${own}
      ) overdue GROUP BY name, version ORDER BY name, version`,
      ...values,
      ...values,
    )
    return rows.map(([name, version, count, sinceMs]) => ({
      name: String(name),
      version: Number(version),
      count: Number(count),
      sinceMs: Number(sinceMs),
    }))
  }

  /** Runners of earlier releases announce nothing, but each saga that they own has their version. */
  async #running(send: Send): Promise<(name: string) => readonly number[]> {
    const { saga, runner, now } = this.#tables
    const isRecent = `r.seen_ms >= ${now} - ${GONE_MS}`
    const announced = await send(`SELECT id FROM ${runner} r WHERE id LIKE '${PREFIX}%' AND ${isRecent}`)
    const owned =
      await send(`SELECT DISTINCT s.name, ${this.#version} FROM ${saga} s JOIN ${runner} r ON r.id = s.runner
      WHERE s.state IN (${OPEN}) AND ${isRecent}`)
    const ids = [
      ...announced.rows.map(([id]) => String(id)),
      ...owned.rows.map(([name, version]) => `${prefixOf(String(name))}${version}`),
    ]
    return (name) => {
      const prefix = prefixOf(name)
      return ids.flatMap((id) => (id.startsWith(prefix) ? Number(id.slice(prefix.length)) : []))
    }
  }

  /** The version of the saga `s`. */
  get #version(): string {
    const note = `FROM ${this.#tables.event} v WHERE v.name = s.name AND v.id = s.id AND v.event = '${VERSION_NOTE}'`
    return `COALESCE((SELECT v.due_ms ${note}), 0)`
  }
}

/** Hashed, because a name and a version may be longer than the column. */
function prefixOf(name: string): string {
  return `${PREFIX}${createHash('sha256').update(name).digest('hex').slice(0, 32)}:`
}

export interface StrandedExplanation {
  /** What they wait for. */
  readonly cause: string
  /** A sentence with their number, their name and the cause. */
  readonly summary: string
  readonly advice: string
}

export function explainStranded({ name, count, version, runningVersion }: StrandedSagas): StrandedExplanation {
  const running = runningVersion === 0 ? 'no version' : `version ${runningVersion}`
  const obstacle = runningVersion === undefined ? 'no process runs this saga' : `the running processes have ${running}`
  const cause = version === 0 ? 'a process that runs this saga' : `version ${version} of the code, but ${obstacle}`
  return {
    cause,
    summary: `${count} ${count === 1 ? `saga "${name}" waits` : `sagas "${name}" wait`} for ${cause}.`,
    advice:
      runningVersion === undefined
        ? 'Start a process that defines the saga and calls start(). If one is running, its log says why it can’t use the journal.'
        : `Deploy code with version ${version} or higher. That can be the old code with a new number, if concordat saga check accepts it.`,
  }
}
