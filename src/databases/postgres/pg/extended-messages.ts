import { createHash } from 'node:crypto'
import type { OwnStatement } from '../driver.ts'

// Messages of PostgreSQL's extended query protocol: a type byte, a length that includes itself, and a body.
// https://www.postgresql.org/docs/current/protocol-message-formats.html

/** More than all messages of one statement need beside its text and its values. */
const OVERHEAD_BYTES = 160

const names = new Map<string, string>()

/** The same text has the same name in every release, because two of them may share a connection. */
function nameOf(text: string): string {
  if (!names.has(text)) names.set(text, `concordat_${createHash('sha256').update(text).digest('hex').slice(0, 16)}`)
  return names.get(text)!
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
  const writer = new MessageWriter(statements.reduce((sum, statement) => sum + bytesMaxOf(statement, prepared), 0))
  for (const statement of statements) {
    const { text, values, isUnnamed } = statement
    const name = prepared === undefined || isUnnamed === true ? '' : nameOf(text)
    if (name === '') writer.parse(name, text)
    else if (prepared?.has(text) === false) {
      // A statement of this name may still exist. To close one that does not is no error.
      writer.begin('C').string(`S${name}`).end().parse(name, text)
      prepared.add(text)
    }
    writer.bind(name, values)
    if (statement === described) writer.begin('D').string('P').end()
    writer.execute()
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
