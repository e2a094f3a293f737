import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'

/**
 * Below the ephemeral port range. Another process would often be assigned an ephemeral port before the intended server
 * listens, or while that server is down.
 */
const PORT_MIN = 12_000
const PORT_END = 32_000

/**
 * Distinct loopback ports that are currently free. Until this process ends, no other call returns them, in any process,
 * so a server can be killed and restarted on its port.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = randomInt(PORT_MIN, PORT_END)
    // In this order, because the check listens, and would get in the way of the server that the port is reserved for.
    if ((await reserve(port)) && (await canListen(port))) ports.push(port)
  }
  return ports
}

/** Binds the UDP port of the same number as a lock. It does not affect TCP, and is released however the process ends. */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = createSocket('udp4').unref()
    socket.once('error', (error) => socket.close(() => (isTaken(error) ? resolve(false) : reject(error))))
    socket.bind(port, '127.0.0.1', () => resolve(true))
  })
}

function canListen(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const server = createServer().listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
    server.once('error', (error) => (isTaken(error) ? resolve(false) : reject(error)))
  })
}

function isTaken({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EADDRINUSE' || code === 'EACCES'
}
