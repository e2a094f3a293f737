import { createHash } from 'node:crypto'
import type { OwnStatement } from '../driver.ts'

// Messages of PostgreSQL's extended query protocol: a type byte, a length that includes itself, and a body.
// https://www.postgresql.org/docs/current/protocol-message-formats.html
// The functions here build them as strings with one character for each byte.

const NON_ASCII = /[\x80-\uffff]/

/** Asks for the columns of the unnamed portal. */
const DESCRIBE = message('D', 'P\0')
/** Runs the unnamed portal, without a limit on rows. */
const EXECUTE = message('E', `\0${int32(0)}`)
const SYNC = message('S', '')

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
  let bytes = ''
  for (const statement of statements) {
    const { text, values = [], isUnnamed } = statement
    const name = prepared === undefined || isUnnamed === true ? '' : nameOf(text)
    if (name === '') bytes += parse(name, text)
    else if (prepared?.has(text) === false) {
      // A statement of this name may still exist. To close one that does not is no error.
      bytes += message('C', `S${name}\0`) + parse(name, text)
      prepared.add(text)
    }
    bytes += bind(name, values) + (statement === described ? DESCRIBE : '') + EXECUTE
  }
  return Buffer.from(syncs ? bytes + SYNC : bytes, 'latin1')
}

/** The server infers the types of the parameters. */
function parse(name: string, text: string): string {
  return message('P', `${name}\0${utf8(text)}\0${int16(0)}`)
}

/** Binds the unnamed portal, with values and results as text. */
function bind(name: string, values: readonly string[]): string {
  let body = `\0${name}\0${int16(0)}${int16(values.length)}`
  for (const value of values.map(utf8)) body += int32(value.length) + value
  return message('B', body + int16(0))
}

function message(type: string, body: string): string {
  return type + int32(4 + body.length) + body
}

function int16(value: number): string {
  return String.fromCharCode((value >>> 8) & 0xff, value & 0xff)
}

function int32(value: number): string {
  return int16(value >>> 16) + int16(value)
}

function utf8(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text
}
