import type { WaitingMessage } from '../message.ts'

/** A message's row without its content. */
export interface RowHead {
  /**
   * After a failover that lost commits, the database may reuse the number. So a row is identified by its number and its
   * id.
   */
  readonly number: number
  readonly id: string
  readonly topic: string
  readonly key: string | undefined
}

export interface WaitingRow extends RowHead {
  readonly message: WaitingMessage
  /** The txid of the sending transaction, if it has other branches. */
  readonly txid: string | undefined
  /** Whether version 0.3.0 stored it, which recorded no txid. */
  readonly isLegacy: boolean
}

/** Which rows to read. They are returned oldest first. */
export interface Selection {
  readonly limit: number
  /** Only the rows with these numbers. Not empty. */
  readonly numbers?: readonly number[]
  /** Excludes these rows, and all others with the same keys. */
  readonly except?: readonly RowHead[]
  /** Selects the messages that are set aside instead of the others. */
  readonly isSetAside?: boolean
}

/** A copy that does not keep the message in memory. */
export function headOf({ number, id, topic, key }: RowHead): RowHead {
  return { number, id, topic, key }
}

/** `?, ?, ?` for three values. */
export function placeholders(values: readonly unknown[], each = '?', separator = ', '): string {
  return values.map(() => each).join(separator)
}
