import type { WaitingRow } from '../storage/rows.ts'

const MESSAGES_MAX = 200
/** Half of what Kafka and NATS accept by default. */
const BYTES_MAX = 512 * 1024
/**
 * The number of successful batches after a failure before the size grows. Otherwise every second batch would exceed a
 * broker's limit.
 */
const SUCCESSES_BEFORE_GROWTH = 4

/** The size limit of the next batch. It halves after a failure and doubles after successes. */
export class BatchSize {
  #limit = MESSAGES_MAX
  #successesToGrow = 0

  get limit(): number {
    return this.#limit
  }

  /** The first rows that fit into a batch, at least one. */
  cut(rows: readonly WaitingRow[]): readonly WaitingRow[] {
    let bytes = 0
    const excess = rows.findIndex((row, index) => {
      bytes += bytesOf(row)
      return index > 0 && bytes > BYTES_MAX
    })
    if (excess === -1) return rows
    // Avoid reading rows that won't fit into the next batch either.
    this.#limit = excess
    return rows.slice(0, excess)
  }

  succeeded(): void {
    if (this.#successesToGrow > 0) this.#successesToGrow -= 1
    if (this.#successesToGrow === 0) this.#limit = Math.min(MESSAGES_MAX, this.#limit * 2)
  }

  failed(messages: number): void {
    this.#limit = Math.ceil(messages / 2)
    this.#successesToGrow = SUCCESSES_BEFORE_GROWTH
  }
}

function bytesOf({ message: { id, topic, key = '', body, headers } }: WaitingRow): number {
  return Buffer.byteLength(body) + Buffer.byteLength(id + topic + key + JSON.stringify(headers))
}
