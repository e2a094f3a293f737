export type Level =
  /** No problem. */
  | 'ok'
  /** It works, but may fail under the conditions that the message names. */
  | 'warning'
  /** Transactions fail or stay stuck, or a crash violates a guarantee. */
  | 'error'

/** The result of one check. */
export interface Finding {
  /** For example `database flights`, `coordinator 2`, `data directory`, `fleet`. */
  readonly subject: string
  readonly level: Level
  /** A stable identifier, for example `preparedTransactionsOff`. */
  readonly what: string
  /** What was found and what it means. */
  readonly message: string
  /** What to do; undefined if nothing. */
  readonly advice: string | undefined
  /** All transactions that it is about. The message names only the first few. */
  readonly txids?: readonly string[]
  /** All databases that share it. The subject names only the first few. */
  readonly databases?: readonly string[]
}

/** Collects the findings about one subject. */
export class Findings {
  readonly #subject: string
  readonly #found: Finding[] = []

  constructor(subject: string) {
    this.#subject = subject
  }

  get found(): readonly Finding[] {
    return this.#found
  }

  ok(what: string, message: string): void {
    this.add('ok', what, message, undefined)
  }

  warning(what: string, message: string, advice: string, txids?: readonly string[]): void {
    this.add('warning', what, message, advice, txids)
  }

  error(what: string, message: string, advice: string, txids?: readonly string[]): void {
    this.add('error', what, message, advice, txids)
  }

  add(level: Level, what: string, message: string, advice: string | undefined, txids?: readonly string[]): void {
    this.#found.push({ subject: this.#subject, level, what, message, advice, ...(txids && { txids }) })
  }
}
