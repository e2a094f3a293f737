import { Socket } from 'node:net'

/** Holds back each write that contains `text`, and those behind it, until `delay` resolves. `connect()` undoes this. */
export function delayWrites(
  socket: Socket,
  text: string | RegExp,
  delay: (written: string) => Promise<unknown>,
): Socket {
  socket.write = (...written: unknown[]) => {
    if (typeof text === 'string' ? String(written[0]).includes(text) : text.test(String(written[0]))) {
      socket.cork()
      void delay(String(written[0])).then(() => socket.uncork())
    }
    return Reflect.apply(Socket.prototype.write, socket, written)
  }
  return socket
}
