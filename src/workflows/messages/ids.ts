import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import { TXID_PATTERN, type Txid, txidTimeMs } from '../../base/index.ts'

/** A UUIDv7 (RFC 9562 §5.7). It contains the time of sending, for which the table has no column. */
export function newMessageId(): string {
  const time = Date.now().toString(16).padStart(12, '0')
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`
}

/** When a message was sent, by its sender's clock. Undefined for a message of version 0.3.0, whose id is random. */
export function sentAtMs(id: string): number | undefined {
  return TXID_PATTERN.test(id) ? txidTimeMs(id as Txid) : undefined
}

/** `<host>/<pid>/<UUID>`. The lease stores it in 110 characters, before an @, and matches it with LIKE. */
export function newPublisherId(): string {
  const host = hostname().replace(/[^a-z0-9.-]/gi, '-')
  return `${host.slice(0, 50)}/${process.pid}/${randomUUID()}`
}

/** Version 0.3.0 identifies a publisher only by a UUID. */
export function describePublisher(id: string): string {
  const [host = '', pid] = id.split('/')
  return pid === undefined ? id : `process ${pid} on ${host}`
}
