import { timingSafeEqual } from 'node:crypto'
import { truncate } from '../../base/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import type { Connection, Hello, RemoteParty } from '../../protocol/wire/index.ts'
import { type AccessConfig, type AccessKeys, type CallerRole, ROLES } from '../config/index.ts'
import { type Credentials, callerCredentials, matchesName } from './credentials.ts'

/** The authenticated identity of a connection's remote end. */
export interface Caller {
  /** `address:port`. */
  readonly address: string
  /** The name of its certificate or token; undefined if it has neither. */
  readonly name: string | undefined
  readonly credentials: Credentials
  readonly roles: ReadonlySet<CallerRole>
  /** Its certificate proves that it is a coordinator of this fleet. */
  readonly isCoordinator: boolean
  /** It sent a token that is not configured. */
  readonly hasWrongToken?: boolean
  /** Its certificate is listed in `access.revoked`. */
  readonly isRevoked?: boolean
}

/** The reason for a refusal. */
export interface Denial {
  readonly code: 'ACCESS_DENIED'
  readonly message: string
}

const READERS: readonly CallerRole[] = ['viewer', 'operator', 'coordinator']

/**
 * The roles that may open a connection (`as …`), send a message or call an admin method. Everything that is not listed
 * is for operators only.
 */
const PERMISSIONS: ReadonlyMap<string, readonly CallerRole[]> = new Map(
  Object.entries({
    'as peer': ['coordinator'],
    'as participant': ['participant'],
    // A service that joins its callers' transactions is an application that also votes.
    'as joined participant': ['participant', 'application'],
    // Each message is checked separately.
    'as client': ROLES,
    claim: ['application'],
    commit: ['application'],
    abort: ['application'],
    inquire: ['application'],
    ack: ['application'],
    vote: ['application'],
    waiting: ['application'],
    running: ['application'],
    'leader.missed': ['application'],
    'tenants.servers': ['application'],
    databases: ['application', 'participant'],
    'recovery.oldest': ['application', ...READERS],
    'recovery.resolve': ['application', 'operator'],
    // `concordat doctor` uses the participant's certificate and token.
    status: [...READERS, 'participant'],
    outcome: [...READERS, 'application'],
    'outcome with settle': ['operator', 'application'],
    list: READERS,
    recent: READERS,
    'in-doubt': READERS,
    'members.list': READERS,
    guard: READERS,
    settle: READERS,
    'settle.list': READERS,
    approvals: READERS,
  } satisfies Record<string, readonly CallerRole[]>),
)

/** The key in PERMISSIONS for an admin method. */
export function actionOf(method: string, parameters: unknown): string {
  const decides = method === 'outcome' && (parameters as { readonly settle?: unknown } | null)?.settle === true
  return decides ? 'outcome with settle' : method
}

const OPERATORS: readonly CallerRole[] = ['operator']
const EVERY_ROLE: ReadonlySet<CallerRole> = new Set(ROLES)

/** Authorizes every connection, message and admin request. */
export class Authorizer {
  #config: AccessConfig | undefined
  readonly #isMutual: boolean

  constructor({ access, tls }: AccessKeys) {
    this.#config = access
    this.#isMutual = tls?.ca !== undefined
  }

  /** The current rules. After a change, every stored Caller must be identified again. */
  get rules(): AccessConfig | undefined {
    return this.#config
  }

  set rules(access: AccessConfig | undefined) {
    this.#config = access
  }

  /** Identifies the other end of an open connection. */
  callerAt({ remote, remoteAddress: address, certificate }: Connection): Caller {
    return this.callerOf({ address, certificate }, (remote as Hello).token)
  }

  callerOf({ address, certificate }: RemoteParty, secret: string | undefined): Caller {
    return this.callerWith(address, callerCredentials(certificate, secret))
  }

  /** Identifies a caller by credentials that were verified earlier, or by another coordinator's gateway. */
  callerWith(address: string, credentials: Credentials): Caller {
    const { certificate, tokenSha256 } = credentials
    const config = this.#config
    const names = certificate?.names ?? []
    const token = tokenSha256 === undefined ? undefined : this.#tokenOf(tokenSha256)
    const isNamed = (role: CallerRole): boolean => names.some((each) => matchesName(config?.[role], each))
    // An operator is identified by the credential that grants the role. Otherwise one person could use any token as a
    // second name, and approve their own override.
    const isOperator = token?.role !== 'operator' && isNamed('operator')
    const known = { address, credentials, name: isOperator ? (names[0] ?? token?.name) : (token?.name ?? names[0]) }
    if (certificate !== undefined && config?.revoked?.includes(certificate.serial))
      return { ...known, roles: new Set(), isCoordinator: false, isRevoked: true }
    const isCoordinator = isNamed('coordinator')
    if (config === undefined) return { ...known, roles: EVERY_ROLE, isCoordinator }
    // Without mutual TLS the port is on loopback, and coordinators have no credentials to show each other.
    const isFree = (role: CallerRole): boolean =>
      role === 'coordinator' && !this.#isMutual && config.coordinator === undefined
    // A coordinator is also an application, because its gateway commits on behalf of the HTTP callers that it has
    // authorized. This grants nothing new: as a peer it can write any decision.
    const roles = ROLES.filter(
      (role) => token?.role === role || isFree(role) || isNamed(role) || (isCoordinator && role === 'application'),
    )
    // A wrong token removes all roles, so that its owner notices the mistake.
    const hasWrongToken = tokenSha256 !== undefined && token === undefined
    return { ...known, roles: new Set(hasWrongToken ? [] : roles), isCoordinator, hasWrongToken }
  }

  /** @param action a key of PERMISSIONS, or an operator's method @returns undefined if the action is permitted */
  denialOf(caller: Caller, action: string): Denial | undefined {
    const needed = PERMISSIONS.get(action) ?? OPERATORS
    if (needed.some((role) => caller.roles.has(role))) return undefined
    return { code: 'ACCESS_DENIED', message: explain(caller, action, needed) }
  }

  /** Checks whether a connection may have the role in its hello. */
  denialOfHello(hello: Hello, remote: RemoteParty): Denial | undefined {
    const isJoined = hello.role === 'participant' && resourceOfJoined(hello.name) !== undefined
    return this.denialOf(this.callerOf(remote, hello.token), isJoined ? 'as joined participant' : `as ${hello.role}`)
  }

  /** Compares the hash with every token in constant time. */
  #tokenOf(hash: string): AccessConfig['tokens'][number] | undefined {
    const digest = Buffer.from(hash, 'hex')
    return this.#config?.tokens.filter(({ sha256 }) => timingSafeEqual(digest, Buffer.from(sha256, 'hex')))[0]
  }
}

/** Explains why a caller has none of the `needed` roles, and how to fix that. */
function explain(caller: Caller, action: string, needed: readonly CallerRole[]): string {
  const { address, name, credentials, hasWrongToken, isRevoked } = caller
  const who = `${name === undefined ? 'a caller' : JSON.stringify(name)} at ${address}`
  const refusal = `${who} may not do this (${truncate(action, 40)})`
  if (isRevoked === true)
    return `${refusal}: its certificate ${credentials.certificate?.serial} is listed in access.revoked. Nothing was changed. Use a new certificate`
  if (hasWrongToken === true)
    return `${refusal}: it sent a token that is not in access.tokens. Nothing was changed. Send the token itself, and check its hash in the coordinators' configuration: printf %s "$TOKEN" | sha256sum`
  // Any role may connect, so suggest the least privileged one.
  const role = needed === ROLES ? 'viewer' : needed[0]
  if (name === undefined)
    return `${refusal}: it sent neither a token nor a certificate of the fleet's authority. Nothing was changed. Use ${needed === ROLES ? 'a token, or a certificate with its key' : `one with the role ${role}`}`
  return `${refusal}: it needs the role ${role}. Nothing was changed. Use a certificate or token with that role, or add the caller's certificate name to access.${role} in the coordinators' configuration`
}
