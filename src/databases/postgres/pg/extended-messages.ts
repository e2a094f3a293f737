import { createHash } from 'node:crypto'
import { ByteWriter } from '../../../base/index.ts'
import type { OwnStatement } from '../driver.ts'

/** A prepared statement. */
interface Named {
  readonly name: string
  /** The messages that run it without values. */
  readonly call: Buffer
}

const UNNAMED = named('')

const names = new Map<string, Named>()

/** The same text has the same name in every release, because two of them may share a connection. */
function newName(text: string): Named {
  const own = named(`concordat_${createHash('sha256').update(text).digest('hex').slice(0, 16)}`)
  names.set(text, own)
  return own
}

function named(name: string): Named {
  const out = new ByteWriter()
  bind(out, name, [])
  execute(out)
  return { name, call: out.finish() }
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
  const out = new ByteWriter(96 * statements.length)
  const first = statements[0]!
  // The simple protocol needs one message instead of five, and ends with a ReadyForQuery too.
  if (syncs && statements.length === 1 && first.isUnnamed === true && first.values === undefined) {
    end(out, begin(out, 'Q', first.text))
    return out.finish()
  }
  for (const statement of statements) {
    const { text, values, isUnnamed } = statement
    const { name, call } = prepared === undefined || isUnnamed === true ? UNNAMED : (names.get(text) ?? newName(text))
    if (name === '') parse(out, name, text)
    else if (prepared?.has(text) === false) {
      // A statement of this name may still exist. To close one that does not is no error.
      end(out, begin(out, 'C', `S${name}`))
      parse(out, name, text)
      prepared.add(text)
    }
    if (values === undefined && statement !== described) {
      out.raw(call)
      continue
    }
    bind(out, name, values ?? [])
    // Asks for the columns of the unnamed portal.
    if (statement === described) end(out, begin(out, 'D', 'P'))
    execute(out)
  }
  if (syncs) end(out, begin(out, 'S'))
  return out.finish()
}

/** The server infers the types of the parameters. */
function parse(out: ByteWriter, name: string, text: string): void {
  const start = begin(out, 'P', name, text)
  out.u16(0)
  end(out, start)
}

/** Binds the unnamed portal, with values and results as text. */
function bind(out: ByteWriter, name: string, values: readonly string[]): void {
  const start = begin(out, 'B', '', name)
  out.u16(0)
  out.u16(values.length)
  for (const value of values) out.patchU32(out.reserve(4), out.utf8(value))
  out.u16(0)
  end(out, start)
}

/** Runs the unnamed portal, without a limit on rows. */
function execute(out: ByteWriter): void {
  const start = begin(out, 'E', '')
  out.u32(0)
  end(out, start)
}

/**
 * A message has a type byte, a length that includes itself, and a body that begins with null-terminated strings.
 * https://www.postgresql.org/docs/current/protocol-message-formats.html
 *
 * @returns the offset of the length, for `end`
 */
function begin(out: ByteWriter, type: string, ...strings: readonly string[]): number {
  out.u8(type.charCodeAt(0))
  const start = out.reserve(4)
  for (const each of strings) {
    out.utf8(each)
    out.u8(0)
  }
  return start
}

function end(out: ByteWriter, start: number): void {
  out.patchU32(start, out.length - start)
}
