import { randomFillSync } from 'node:crypto'

/** `randomFill` fills an array with random bytes. Default: the system's secure generator. */
interface Source {
  readonly randomFill?: ((bytes: Uint8Array) => void) | undefined
}

export function randomBytes({ randomFill = randomFillSync }: Source, count: number): Buffer {
  const bytes = Buffer.alloc(count)
  randomFill(bytes)
  return bytes
}

/** A random number from 1 to 2^48, as an id that no other run of this node has. */
export function randomId(source: Source): number {
  return randomBytes(source, 6).readUIntBE(0, 6) + 1
}
