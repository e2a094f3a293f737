import { createHash } from 'node:crypto'

/** Printable ASCII without outer spaces, and no longer than payment services accept. */
const HEADER_VALUE = /^[!-~](?:[ -~]{0,253}[!-~])?$/
const READABLE_MAX = 150

/** The idempotency key of a call, before any encoding. */
export function plainKey(name: string, id: string, step: string): string {
  return `${name}/${id}/${step}`
}

export function isHeaderValue(text: string): boolean {
  return HEADER_VALUE.test(text)
}

/**
 * Returns `key` itself if it is a valid HTTP header value, and otherwise its printable characters plus a hash that
 * keeps it unique.
 */
function encodeKey(key: string): string {
  return isHeaderValue(key) ? key : withHash(key, key)
}

/**
 * As `encodeKey`. Another journal may have a saga with the same name and id, and so may this one later, so the key includes the saga's
 * random `salt`. A saga of 0.5.0 has none. Its id may contain slashes, so its plain key is unique only if the two names contain none.
 */
export function uniqueKey(name: string, id: string, step: string, salt: string | undefined): string {
  if (salt) return encodeKey(plainKey(name, `${id}/${salt}`, step))
  const key = plainKey(name, id, step)
  return `${name}${step}`.includes('/') ? withHash(key, JSON.stringify([name, id, step])) : encodeKey(key)
}

function withHash(key: string, hashed: string): string {
  const readable = key.replace(/[^!-~]/gu, '_').slice(0, READABLE_MAX)
  return `${readable}~${createHash('sha256').update(hashed).digest('base64url')}`
}

/** Can't collide with the key of a call, because no step's name contains a # followed by a letter. */
export function compensationKeyOf(key: string): string {
  return encodeKey(`${key}#compensate`)
}
