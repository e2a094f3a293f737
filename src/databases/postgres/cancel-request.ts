import { once } from 'node:events'
import { connect, isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import type { Clock } from '../../base/index.ts'
import { CALL_MS_MAX } from '../sql/index.ts'

// The drivers' own requests are of no use: that of `pg` ignores TLS, and before 4.4 postgres.js closes its socket at once, after which
// PgBouncer drops the request.

const CANCEL_REQUEST = 80_877_102
const SSL_REQUEST = 80_877_103

/** A session, and the way to its server. */
export interface CancelTarget {
  readonly pid: number
  readonly secret: number
  /** The path of a Unix socket, or a host name. */
  readonly host: string
  readonly port: number
  /** The address of the session's own connection, because the name may have several. */
  readonly address?: string | undefined
  /** The application's own way to connect. */
  readonly open?: (() => Duplex | Promise<Duplex>) | undefined
  readonly tls: ConnectionOptions | undefined
  /** `direct`: without asking first. `optional`: only if the server agrees. */
  readonly negotiation: 'direct' | 'required' | 'optional'
}

/**
 * Asks the server to stop the session's statement. This needs no session, and the secret matches no other. The request may arrive late, so
 * the session must be closed afterwards; but not before, because a pooler forwards it only while its client is connected.
 *
 * @returns resolves when the request was handled, or has failed
 */
export async function requestCancel(target: CancelTarget, clock: Clock): Promise<void> {
  const { pid, secret, host, port, address = host, open } = target
  let socket: Duplex | undefined
  // Long, because PgBouncer 1.18 can crash if this socket closes while it forwards the request.
  const timer = clock.after(CALL_MS_MAX, () => socket?.destroy(new Error('no answer')))
  try {
    socket = (await open?.()) ?? (host.startsWith('/') ? connect(host) : connect(port, address)).unref()
    socket = await secured(socket.on('error', ignore), target)
    socket
      .on('error', ignore)
      .resume()
      .write(message(CANCEL_REQUEST, pid, secret))
    await once(socket, 'close')
  } catch {
    socket?.destroy()
  } finally {
    clock.cancel(timer)
  }
}

async function secured(socket: Duplex, { host, tls, negotiation }: CancelTarget): Promise<Duplex> {
  if (tls === undefined) return socket
  if (negotiation !== 'direct') {
    socket.write(message(SSL_REQUEST))
    const [answer] = await Promise.race([once(socket, 'data'), once(socket, 'close')])
    if (String(answer) === 'N' && negotiation === 'optional') return socket
    if (String(answer) !== 'S') throw new Error('the server refuses TLS')
  }
  const name = isIP(host) === 0 && !host.startsWith('/') ? { servername: host } : { host }
  const protocol = negotiation === 'direct' && { ALPNProtocols: ['postgresql'] }
  // `pg` makes the key non-enumerable.
  return connectTls({ ...name, ...tls, key: tls.key, ...protocol, socket })
}

/** A message of the startup phase: its length, and 32-bit numbers. */
function message(...numbers: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * (numbers.length + 1))
  for (const [index, number] of [bytes.length, ...numbers].entries()) bytes.writeUInt32BE(number >>> 0, 4 * index)
  return bytes
}

function ignore(): void {}
