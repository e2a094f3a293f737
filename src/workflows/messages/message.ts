import { toLosslessJson } from '../../base/index.ts'
import { MessageValueError } from './errors.ts'

/** What an application sends. */
export interface Message {
  /** The destination: a topic, a queue or a routing key. Up to 100 characters. */
  readonly topic: string
  /**
   * Messages with the same key are published in the commit order of their transactions. Up to 200 characters. Default:
   * unordered.
   */
  readonly key?: string | undefined
  /** Stored as JSON, up to 256 KiB. */
  readonly value: unknown
  readonly headers?: Readonly<Record<string, string>> | undefined
}

/** A pending message in the outbox, as passed to `publish`. */
export interface WaitingMessage {
  /** Unchanged when the message is published again. */
  readonly id: string
  readonly topic: string
  readonly key: string | undefined
  /** The value as JSON. */
  readonly body: string
  readonly headers: Readonly<Record<string, string>>
}

const BYTES_MAX = 256 * 1024
const FIELDS = new Set(['topic', 'key', 'value', 'headers'])

/** @throws MessageValueError */
export function toWaiting(id: string, message: Message): WaitingMessage {
  if (typeof message !== 'object' || message === null) {
    throw new MessageValueError(`a message is an object with topic and value, but it is ${String(message)}`)
  }
  if (Array.isArray(message)) throw new MessageValueError('send() takes one message; give a list to sendAll()')
  for (const field of Object.keys(message)) {
    if (!FIELDS.has(field)) throw new MessageValueError(`a message has no field ${field}: put it into value or headers`)
  }
  const { topic, key, value } = message
  checkText('the topic of a message', topic, 100)
  if (key !== undefined) checkText('the key of a message', key, 200)
  const headers = copyOfHeaders(message.headers)
  const body = toJson(value)
  const bytes = Buffer.byteLength(body) + Buffer.byteLength(JSON.stringify(headers))
  if (bytes > BYTES_MAX) {
    throw new MessageValueError(
      `a message to ${topic} has ${bytes} bytes, and at most ${BYTES_MAX} are stored; send a key to its content instead`,
    )
  }
  return { id, topic, key, body, headers }
}

/** @throws MessageValueError unless `text` is a string of 1 to `max` characters without control characters */
export function checkText(what: string, text: unknown, max: number): asserts text is string {
  // Databases count code points.
  if (typeof text === 'string' && text !== '' && [...text].length <= max && !/\p{Cc}/u.test(text)) return
  const shown = typeof text === 'string' ? JSON.stringify(text.slice(0, 50)) : String(text)
  throw new MessageValueError(`${what} is a string of 1 to ${max} characters, but it is ${shown}`)
}

/** A copy, because the caller may reuse its object before the message is stored. */
function copyOfHeaders(headers: unknown = {}): Record<string, string> {
  if (typeof headers !== 'object' || headers === null)
    throw new MessageValueError(`the headers of a message are an object of strings, but they are ${String(headers)}`)
  const entries = isCollection(headers) ? [...headers] : Object.entries(headers)
  for (const [name, header] of entries) {
    if (typeof header !== 'string') throw new MessageValueError(`the header ${name} of a message is not a string`)
  }
  return Object.fromEntries(entries) as Record<string, string>
}

/** Detects a `Map` or `Headers`, which would serialize as an empty object. */
function isCollection(headers: object): headers is Iterable<[string, unknown]> {
  return Symbol.iterator in headers && !Array.isArray(headers)
}

function toJson(value: unknown): string {
  let text: string | undefined
  try {
    text = toLosslessJson(value, 'value')
  } catch (cause) {
    throw new MessageValueError(`the value of a message can't be stored as JSON: ${(cause as Error).message}`, {
      cause,
    })
  }
  if (text === undefined) throw new MessageValueError('a message needs a value that JSON can store')
  return text
}
