export type CommitStep = 'PREPARE' | 'COMMIT'

const WORKLOAD_TABLE = /(?:UPDATE|INTO|FROM) (?:accounts|entries|lists|executions)\b/
const HEADER_BYTES = 5

/** Recognizes the commits of a workload's transactions in the requests of one connection, and ignores those of Concordat's housekeeping. */
export class CommitReader {
  readonly #isPostgres: boolean
  /** PostgreSQL's prepared statements by name. Concordat sends the text of its COMMIT only once in a session. */
  readonly #prepared = new Map<string, string>()
  #hasWork = false

  constructor(isPostgres: boolean) {
    this.#isPostgres = isPostgres
  }

  read(request: Buffer): CommitStep | undefined {
    const sql = this.#isPostgres ? this.#executedBy(request) : request.toString('latin1')
    const hasWork = this.#hasWork || WORKLOAD_TABLE.test(sql)
    this.#hasWork = hasWork && !/COMMIT\b|ROLLBACK(?! TO)|PREPARE /.test(sql)
    if (/XA COMMIT|COMMIT PREPARED '(?!concordat-helper)/.test(sql) || (hasWork && /COMMIT\b/.test(sql)))
      return 'COMMIT'
    return hasWork && /XA PREPARE|PREPARE TRANSACTION/.test(sql) ? 'PREPARE' : undefined
  }

  /** Reads the messages Query, Parse and Bind. A driver's small write arrives whole on loopback; if not, a commit is only missed. */
  #executedBy(request: Buffer): string {
    const statements: string[] = []
    for (let at = 0; at + HEADER_BYTES <= request.length; at += 1 + request.readUInt32BE(at + 1)) {
      const type = String.fromCharCode(request[at]!)
      if (!'QPB'.includes(type)) continue
      const body = request.toString('latin1', at + HEADER_BYTES, at + 1 + request.readUInt32BE(at + 1))
      const [first = '', second = ''] = body.split('\0', 2)
      if (type === 'P') this.#prepared.set(first, second)
      else statements.push(type === 'Q' ? first : (this.#prepared.get(second) ?? ''))
    }
    return statements.join(';')
  }
}
