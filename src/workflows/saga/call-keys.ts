import { createHash } from 'node:crypto'

/** Printable ASCII without outer spaces, and no longer than payment services accept. */
const HEADER_VALUE = /^[!-~](?:[ -~]{0,253}[!-~])?$/
const READABLE_MAX = 150

/** The key of a call, unless it is encoded. */
export function plainKey(name: string, id: string, step: string): string {
  return `${name}/${id}/${step}`
}

export function isHeaderValue(text: string): boolean {
  return HEADER_VALUE.test(text)
}

/** `key` itself if an HTTP header can carry it. Otherwise its readable characters, and a hash that keeps it unique. */
export function encodeKey(key: string): string {
  if (isHeaderValue(key)) return key
  const readable = key.replace(/[^!-~]/gu, '_').slice(0, READABLE_MAX)
  return `${readable}~${createHash('sha256').update(key).digest('base64url')}`
}

/** Differs from the key of every call, because no step's name has a # before a letter. */
export function compensationKeyOf(key: string): string {
  return encodeKey(`${key}#compensate`)
}
