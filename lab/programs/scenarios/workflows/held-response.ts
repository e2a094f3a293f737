import { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Untyped } from '../../stacks/client.ts'

/** A slow network: it holds back the response to the first request that `matches`, on any connection of a pool of `pg`. */
export class HeldResponse {
  readonly #matches: (request: string, previous: string) => boolean
  #pool: Untyped
  #socket: Socket | undefined

  constructor(matches: (request: string, previous: string) => boolean) {
    this.#matches = matches
  }

  readonly watch = (pool: Untyped): void => {
    this.#pool = pool.on('connect', ({ connection }: Untyped) => {
      const socket: Socket = connection.stream
      // A request may take several writes, and ends with its response.
      let [previous, current] = ['', '']
      socket.prependListener('data', () => {
        if (current !== '') [previous, current] = [current, '']
      })
      socket.write = (...written: unknown[]) => {
        current += String(written[0])
        if (this.#socket === undefined && this.#matches(current, previous)) this.#socket = socket.pause()
        return Reflect.apply(Socket.prototype.write, socket, written)
      }
    })
  }

  /** Runs `work` after the server has responded, and before the client receives the response. */
  async meanwhile(work: () => Promise<unknown>): Promise<void> {
    while (this.#socket?.destroyed !== true && !this.#socket?.readableLength) {
      if (this.#pool.ending) return
      await sleep(5)
    }
    await work().finally(() => this.#socket!.resume())
  }
}
