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

/** A prepared statement's name, and the message that binds it without values. */
interface Target {
  readonly name: string
  readonly plainBind: string
}

const UNNAMED: Target = { name: '', plainBind: bind('', []) }
const targets = new Map<string, Target>()

/** The same text has the same name in every release, because two of them may share a connection. */
function newTarget(text: string): Target {
  const name = `concordat_${createHash('sha256').update(text).digest('hex').slice(0, 16)}`
  const target = { name, plainBind: bind(name, []) }
  targets.set(text, target)
  return target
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
  // The simple protocol needs one message instead of five, and ends with a ReadyForQuery too.
  if (syncs && statements.length === 1 && first.isUnnamed === true && first.values === undefined)
    return Buffer.from(message('Q', `${utf8(first.text)}\0`), 'latin1')
  let bytes = ''
  for (const statement of statements) {
    const { text, values, isUnnamed } = statement
    const isNamed = prepared !== undefined && isUnnamed !== true
    const { name, plainBind } = isNamed ? (targets.get(text) ?? newTarget(text)) : UNNAMED
    if (name === '') bytes += parse(name, text)
    else if (prepared?.has(text) === false) {
      // A statement of this name may still exist. To close one that does not is no error.
      bytes += message('C', `S${name}\0`) + parse(name, text)
      prepared.add(text)
    }
    bytes += values === undefined ? plainBind : bind(name, values)
    bytes += statement === described ? DESCRIBE + EXECUTE : EXECUTE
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
  return String.fromCharCode(value >>> 24, (value >>> 16) & 0xff, (value >>> 8) & 0xff, value & 0xff)
}

function utf8(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text
}
