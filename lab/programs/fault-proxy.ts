import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import type { Fault } from './program.ts'

/** Long enough for the program's other statements to overtake the reply. */
const DELAY_MS = 15
/** Longer than an abort waits for a running statement. */
const STALL_MS = 1_000
/** A word of the query with which the first branch surveys a PostgreSQL server. Other branches hold unused sessions meanwhile. */
const SURVEY = 'server_version_num'
/** Long enough for those sessions to connect. */
const SURVEY_DELAY_MS = 200
/** An ErrorResponse with `lc_messages` in German. Only the field V, which `pg` ignores, is not translated. */
const PANIC = errorResponse('SPANIK\0VPANIC\0C58030\0Mkonnte Datei nicht fsyncen\0\0')

/** A TCP proxy between a driver and its server. A message is whatever one read from the driver's socket returns. */
export class FaultProxy {
  /** How many connections it has dropped. */
  drops = 0
  readonly #target: URL
  readonly #server: Server = createServer({ noDelay: true }, (socket) => this.#relay(socket))
  readonly #sockets = new Set<Socket>()
  /** For each connection that waits for no reply, the function that drops it. */
  readonly #idle = new Set<() => void>()
  /** Faults that wait for a message with their tag. */
  readonly #armed = new Map<string, Fault>()
  /** Faults that count the messages of a connection. They may hit the connection's next user. */
  readonly #counting = new Map<Socket, Fault>()

  constructor(url: string) {
    this.#target = new URL(url)
  }

  /** @returns the URL of the database behind the proxy */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    const url = new URL(this.#target)
    url.port = String((this.#server.address() as AddressInfo).port)
    return url.href
  }

  arm(tag: string, fault: Fault): void {
    this.#armed.set(fault.kind === 'drop-idle' ? SURVEY : tag, fault)
  }

  disarm(): void {
    this.#armed.clear()
    this.#counting.clear()
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #relay(driver: Socket): void {
    const server = connect({ host: this.#target.hostname, port: Number(this.#target.port), noDelay: true })
    let due: Fault['kind'] | undefined
    const drop = (): void => {
      this.drops += 1
      driver.destroy()
      server.destroy()
    }
    driver.on('data', (message: Buffer) => {
      this.#idle.delete(drop)
      due ??= this.#faultAt(driver, message)
      if (due === 'drop-idle') this.#dropIdleBefore(server)
      if (due === 'drop-request') drop()
      else server.write(message)
    })
    server.on('data', (reply: Buffer) => {
      if (due === 'panic-reply') driver.write(PANIC)
      if (due === 'drop-reply' || due === 'panic-reply') return drop()
      if (due === 'delay-reply' || due === 'stall-reply') {
        driver.cork()
        setTimeout(() => driver.uncork(), due === 'delay-reply' ? DELAY_MS : STALL_MS)
      }
      due = undefined
      this.#idle.add(drop)
      driver.write(reply)
    })
    server.on('close', () => this.#idle.delete(drop))
    this.#closeTogether(driver, server)
    this.#closeTogether(server, driver)
  }

  #dropIdleBefore(survey: Socket): void {
    survey.cork()
    setTimeout(() => {
      for (const drop of this.#idle) drop()
      survey.uncork()
    }, SURVEY_DELAY_MS)
  }

  #closeTogether(socket: Socket, other: Socket): void {
    this.#sockets.add(socket)
    socket.on('error', () => {}).on('close', () => other.end())
  }

  #faultAt(driver: Socket, message: Buffer): Fault['kind'] | undefined {
    for (const [tag, fault] of this.#armed) {
      if (message.includes(tag) && this.#armed.delete(tag)) this.#counting.set(driver, fault)
    }
    const fault = this.#counting.get(driver)
    if (fault === undefined) return undefined
    if (fault.after > 0) this.#counting.set(driver, { ...fault, after: fault.after - 1 })
    else this.#counting.delete(driver)
    return fault.after > 0 ? undefined : fault.kind
  }
}

function errorResponse(fields: string): Buffer {
  const message = Buffer.from(`E....${fields}`)
  message.writeInt32BE(message.length - 1, 1)
  return message
}
