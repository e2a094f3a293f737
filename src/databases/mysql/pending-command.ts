import { EventEmitter } from 'node:events'
import { Readable, type ReadableOptions } from 'node:stream'
import type { CoreConnectionShape } from './shapes.ts'

/** What a callback method returns in a branch, with the interface of mysql2's `Query`. The driver creates its own only when it sends it. */
export class PendingCommand extends EventEmitter {
  sql: string | undefined
  #connection: CoreConnectionShape | undefined
  #isPaused = false

  constructor(sql: string | undefined) {
    super()
    this.sql = sql
  }

  /** Sets the connection that a slow reader pauses; undefined when the command has ended. */
  runIn(connection: CoreConnectionShape | undefined): void {
    this.#resume()
    this.#connection = connection
  }

  stream(options?: ReadableOptions): Readable {
    const listeners = Object.entries({
      result: (row: unknown, index: unknown) => {
        if (!stream.push(row)) this.#pause()
        stream.emit('result', row, index)
      },
      fields: (fields: unknown) => stream.emit('fields', fields),
      end: () => stream.push(null),
    })
    const destroy = (error: Error | null, done: (error: Error | null) => void): void => {
      for (const [event, listener] of listeners) this.off(event, listener)
      this.#resume()
      done(error)
    }
    const stream: Readable = new Readable({ ...options, objectMode: true, read: () => this.#resume(), destroy })
    for (const [event, listener] of listeners) this.on(event, listener)
    this.on('error', (error: Error) => stream.destroy(error))
    // As in the driver, `end` also follows an error.
    return stream.once('close', () => stream.readableEnded || stream.emit('end'))
  }

  #pause(): void {
    this.#isPaused = true
    this.#connection?.pause()
  }

  #resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#connection?.resume()
  }
}
