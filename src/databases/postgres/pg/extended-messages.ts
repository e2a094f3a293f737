import { createHash } from 'node:crypto'
import type { OwnStatement } from '../driver.ts'

// Messages of PostgreSQL's extended query protocol: a type byte, a length that includes itself, and a body.
// https://www.postgresql.org/docs/current/protocol-message-formats.html

/** More than all messages of one statement need beside its text and its values. */
const OVERHEAD_BYTES = 160

/** What all sessions share of a statement that they prepare. */
interface Reused {
  /** The same text has the same name in every release, because two of them may share a connection. */
  readonly name: string
  /** Its Bind and Execute, if it has no values. */
  readonly execution: Buffer
  readonly executionAndSync: Buffer
}

const reused = new Map<string, Reused>()

function reusedOf(text: string): Reused {
  const known = reused.get(text)
  if (known !== undefined) return known
  const name = `concordat_${createHash('sha256').update(text).digest('hex').slice(0, 16)}`
  const writer = new MessageWriter(OVERHEAD_BYTES).bind(name, []).execute()
  const made = { name, execution: writer.written, executionAndSync: writer.begin('S').end().written }
  reused.set(text, made)
  return made
}

/**
 * Encodes statements that the server runs in order. After an error it skips all messages up to the next Sync.
 *
 * @param prepared the texts that the session has prepared; new ones are added. Undefined: prepare none
 * @param described the statement for whose columns to ask
 */
export function encodeStatements(
  statements: readonly OwnStatement[],
  prepared: Set<string> | undefined,
  { described, syncs }: { readonly described: OwnStatement | undefined; readonly syncs: boolean },
): Buffer {
  const first = statements[0]!
  // A lone BEGIN or COMMIT always has the same bytes.
  if (
    statements.length === 1 &&
    described === undefined &&
    first.values === undefined &&
    prepared?.has(first.text) === true
  ) {
    const { execution, executionAndSync } = reusedOf(first.text)
    return syncs ? executionAndSync : execution
  }
  const writer = new MessageWriter(statements.reduce((sum, statement) => sum + bytesMaxOf(statement, prepared), 0))
  for (const statement of statements) {
    const { text, values, isUnnamed } = statement
    const known = prepared === undefined || isUnnamed === true ? undefined : reusedOf(text)
    const name = known?.name ?? ''
    if (known === undefined) writer.parse(name, text)
    else if (prepared?.has(text) === false) {
      // A statement of this name may still exist. To close one that does not is no error.
      writer.begin('C').string(`S${name}`).end().parse(name, text)
      prepared.add(text)
    }
    if (statement === described) writer.bind(name, values).begin('D').string('P').end().execute()
    else if (known !== undefined && values === undefined) writer.copy(known.execution)
    else writer.bind(name, values).execute()
  }
  if (syncs) writer.begin('S').end()
  return writer.written
}

/** In UTF-8, a UTF-16 code unit takes at most three bytes. */
function bytesMaxOf({ text, values, isUnnamed }: OwnStatement, prepared: Set<string> | undefined): number {
  let bytes = OVERHEAD_BYTES + (isUnnamed !== true && prepared?.has(text) === true ? 0 : 3 * text.length)
  if (values !== undefined) for (const value of values) bytes += 4 + 3 * value.length
  return bytes
}

class MessageWriter {
  readonly #bytes: Buffer
  #at = 0
  #lengthAt = 0

  constructor(bytesMax: number) {
    this.#bytes = Buffer.allocUnsafe(bytesMax)
  }

  get written(): Buffer {
    return this.#bytes.subarray(0, this.#at)
  }

  /** The server infers the types of the parameters. */
  parse(name: string, text: string): this {
    return this.begin('P').string(name).string(text).int16(0).end()
  }

  /** Binds the unnamed portal, with values and results as text. */
  bind(name: string, values: readonly string[] = []): this {
    this.begin('B').string('').string(name).int16(0).int16(values.length)
    for (const value of values) this.#value(value)
    return this.int16(0).end()
  }

  /** Runs the unnamed portal, without a limit on rows. */
  execute(): this {
    return this.begin('E').string('').int16(0).int16(0).end()
  }

  copy(messages: Buffer): void {
    this.#bytes.set(messages, this.#at)
    this.#at += messages.length
  }

  begin(type: string): this {
    this.#bytes[this.#at] = type.charCodeAt(0)
    this.#lengthAt = this.#at + 1
    this.#at += 5
    return this
  }

  end(): this {
    this.#bytes.writeInt32BE(this.#at - this.#lengthAt, this.#lengthAt)
    return this
  }

  int16(value: number): this {
    this.#at = this.#bytes.writeInt16BE(value, this.#at)
    return this
  }

  /** Ends with a zero byte. */
  string(text: string): this {
    if (text !== '') this.#at += this.#bytes.write(text, this.#at)
    this.#at = this.#bytes.writeUInt8(0, this.#at)
    return this
  }

  /** Begins with its length. */
  #value(text: string): void {
    const length = this.#bytes.write(text, this.#at + 4)
    this.#at = this.#bytes.writeInt32BE(length, this.#at) + length
  }
}
