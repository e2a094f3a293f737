import type { Gid } from '../../../src/base/index.ts'
import type { ParticipantClient, ParticipantMessage } from '../../../src/coordinator/commit/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Channel } from '../kernel/types.ts'

/**
 * A coordinator's access to the scripted participants, with one channel for each. A message that can't be sent is lost.
 */
export class ParticipantChannels implements ParticipantClient {
  readonly #process: Process
  readonly #addresses: ReadonlyMap<string, string>
  readonly #channels = new Map<string, Channel | 'connecting'>()

  /** @param addresses the participants' addresses, by name */
  constructor(process: Process, addresses: ReadonlyMap<string, string>) {
    this.#process = process
    this.#addresses = addresses
  }

  knows(participant: string): boolean {
    return this.#addresses.has(participant)
  }

  hasVoted(_participant: string, gid: Gid, proof: string): boolean {
    return proof === proofOf(gid)
  }

  send(participant: string, message: ParticipantMessage): void {
    const channel = this.#channels.get(participant)
    if (channel === undefined) void this.#connect(participant)
    else if (channel !== 'connecting') channel.send(message)
  }

  async #connect(participant: string): Promise<void> {
    this.#channels.set(participant, 'connecting')
    try {
      const channel = await this.#process.channels.connect(this.#addresses.get(participant)!)
      channel.onMessage = () => {}
      channel.onClose = () => void this.#channels.delete(participant)
      this.#channels.set(participant, channel)
    } catch {
      this.#channels.delete(participant)
    }
  }
}

/** The evidence that a scripted participant sends with its vote. */
export function proofOf(gid: Gid): string {
  return `I voted for ${gid}`
}
