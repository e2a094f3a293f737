import { createHash, randomBytes } from 'node:crypto'
import { type Clock, RecentMap } from '../../../base/index.ts'
import type { Caller } from '../../../coordinator/access/index.ts'

/** A code only has to last from running the command to opening the link. */
const CODE_MS = 60_000
/** A working day. */
const SESSION_MS = 8 * 3_600_000
/** The maximum number of codes, and of sessions. The oldest is evicted first. */
const KEPT_MAX = 1_000

interface Grant {
  readonly caller: Caller
  readonly dueMs: number
}

/**
 * Signs a browser in with the credentials of the caller that requested a code. All state is in this process's memory,
 * so signing in works while the fleet is unavailable; a restart ends all sessions. Only hashes are stored.
 */
export class SignInStore {
  readonly #clock: Clock
  readonly #cookie: string
  readonly #path: string
  readonly #codes = new RecentMap<string, Grant>(KEPT_MAX)
  readonly #standing = new Map<string, Caller>()
  readonly #sessions = new RecentMap<string, Grant>(KEPT_MAX)

  /**
   * @param cookie the cookie's name. Browsers share cookies among the ports of a host, so each gateway needs its own
   * @param path the cookie's path. It may be a secret, so only a browser that has signed in learns it
   */
  constructor(clock: Clock, cookie = 'concordat', path = '/') {
    this.#clock = clock
    this.#cookie = cookie
    this.#path = path
  }

  /** Issues a single-use code that is valid for a minute. */
  issue(caller: Caller): string {
    return this.#keep(this.#codes, caller, CODE_MS)
  }

  /** Accepts `code` any number of times, for as long as this process runs. */
  admit(code: string, caller: Caller): void {
    this.#standing.set(hash(code), caller)
  }

  /** Exchanges a code for a cookie; undefined if the code was already used or has expired. */
  redeem(code: string, hasTls: boolean): string | undefined {
    const caller = this.#standing.get(hash(code)) ?? this.#find(this.#codes, code)
    if (caller === undefined) return undefined
    this.#codes.delete(hash(code))
    const session = this.#keep(this.#sessions, caller, SESSION_MS)
    const secure = hasTls ? '; Secure' : ''
    return `${this.#cookie}=${session}; Path=${this.#path}; Max-Age=${SESSION_MS / 1_000}; HttpOnly; SameSite=Strict${secure}`
  }

  /** @param cookies the `Cookie` header */
  callerOf(cookies: string | undefined): Caller | undefined {
    return this.#find(this.#sessions, this.#sessionIn(cookies))
  }

  /** Ends a browser's session. @returns the `Set-Cookie` header that removes its cookie */
  signOut(cookies: string | undefined): string {
    const path = this.#sessions.delete(hash(this.#sessionIn(cookies))) ? this.#path : '/'
    return `${this.#cookie}=; Path=${path}; Max-Age=0; HttpOnly; SameSite=Strict`
  }

  #sessionIn(cookies: string | undefined): string {
    return new RegExp(`(?:^|; *)${this.#cookie}=([\\w-]+)`).exec(cookies ?? '')?.[1] ?? ''
  }

  #keep(kept: Map<string, Grant>, caller: Caller, forMs: number): string {
    const secret = randomBytes(32).toString('base64url')
    kept.set(hash(secret), { caller, dueMs: this.#clock.monotonicMs() + forMs })
    return secret
  }

  #find(kept: Map<string, Grant>, secret: string): Caller | undefined {
    const found = kept.get(hash(secret))
    if (found === undefined || found.dueMs > this.#clock.monotonicMs()) return found?.caller
    kept.delete(hash(secret))
    return undefined
  }
}

/** Lookups go by hash, so their timing reveals nothing about the secret. */
function hash(secret: string): string {
  return createHash('sha256').update(secret).digest('base64url')
}
