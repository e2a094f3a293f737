import type { BlockingSession, DeadlockVictim } from '../../protocol/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import type { SessionOwners } from '../deadlock/index.ts'
import { ClientSession } from './client-session.ts'
import type { ParticipantSession } from './participant-session.ts'

/** Reaches every process that may own a transaction's database session: applications, and services that joined. */
export class ConnectedOwners implements SessionOwners {
  readonly #sessions: Iterable<ClientSession | ParticipantSession>

  /** @param sessions the live set of connected sessions */
  constructor(sessions: Iterable<ClientSession | ParticipantSession>) {
    this.#sessions = sessions
  }

  get hasJoinedServices(): boolean {
    return [...this.#sessions].some((session) => !(session instanceof ClientSession) && isJoined(session))
  }

  ask(sessions: readonly BlockingSession[]): void {
    for (const session of this.#sessions) {
      if (session instanceof ClientSession || isJoined(session)) session.askWhose(sessions)
    }
  }

  /**
   * Sends to every application; only the one that began the transaction reacts.
   * @returns whether any message was sent
   */
  abortVictim(verdict: DeadlockVictim): boolean {
    const applications = [...this.#sessions].filter((session) => session instanceof ClientSession)
    return applications.filter((session) => session.abortVictim(verdict)).length > 0
  }
}

function isJoined({ name }: ParticipantSession): boolean {
  return resourceOfJoined(name) !== undefined
}
