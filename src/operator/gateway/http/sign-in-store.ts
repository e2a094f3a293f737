import { createHash, randomBytes } from 'node:crypto'
import { type Clock, RecentMap } from '../../../base/index.ts'
import type { Caller } from '../../../coordinator/access/index.ts'

/** A code is for the moment between the command and the browser. */
const CODE_MS = 60_000
/** A working day. */
const SESSION_MS = 8 * 3_600_000
/** Of each kind; the oldest goes first. */
const KEPT_MAX = 1_000

interface Kept {
  readonly caller: Caller
  readonly dueMs: number
}

/**
 * Lets a browser in with the credentials of the caller that asked for a code. Everything is in this process's memory, so it works
 * while the fleet does not; a restart ends all sessions. Only hashes are kept.
 */
export class SignIns {
  readonly #clock: Clock
  readonly #cookie: string
  readonly #codes = new RecentMap<string, Kept>(KEPT_MAX)
  readonly #sessions = new RecentMap<string, Kept>(KEPT_MAX)

  /** @param cookie its name. Browsers share cookies among the ports of a host, so each gateway needs its own */
  constructor(clock: Clock, cookie = 'concordat') {
    this.#clock = clock
    this.#cookie = cookie
  }

  /** A code that works once, for a minute. */
  issue(caller: Caller): string {
    return this.#keep(this.#codes, caller, CODE_MS)
  }

  /** The cookie for a code; undefined if it was used before or is too old. */
  redeem(code: string, isPrivate: boolean): string | undefined {
    const caller = this.#find(this.#codes, code)
    if (caller === undefined) return undefined
    this.#codes.delete(hash(code))
    const session = this.#keep(this.#sessions, caller, SESSION_MS)
    const secure = isPrivate ? '; Secure' : ''
    return `${this.#cookie}=${session}; Path=/; Max-Age=${SESSION_MS / 1_000}; HttpOnly; SameSite=Strict${secure}`
  }

  /** @param cookies the header */
  callerOf(cookies: string | undefined): Caller | undefined {
    const [, session] = new RegExp(`(?:^|; *)${this.#cookie}=([\\w-]+)`).exec(cookies ?? '') ?? []
    return session === undefined ? undefined : this.#find(this.#sessions, session)
  }

  #keep(kept: Map<string, Kept>, caller: Caller, forMs: number): string {
    const secret = randomBytes(32).toString('base64url')
    kept.set(hash(secret), { caller, dueMs: this.#clock.monotonicMs() + forMs })
    return secret
  }

  #find(kept: Map<string, Kept>, secret: string): Caller | undefined {
    const found = kept.get(hash(secret))
    if (found === undefined || found.dueMs > this.#clock.monotonicMs()) return found?.caller
    kept.delete(hash(secret))
    return undefined
  }
}

/** A search by hash takes a time that tells nothing about the secret. */
function hash(secret: string): string {
  return createHash('sha256').update(secret).digest('base64url')
}
