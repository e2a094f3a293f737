import { createHash, createHmac, timingSafeEqual } from 'node:crypto'

/** The header with the signature of a request: `t=<seconds since 1970>,v1=<64 hex digits>`. */
export const SIGNATURE_HEADER = 'concordat-signature'

/** A signature whose time differs by more than this is refused. It is the tolerated clock skew. */
export const SIGNATURE_SECONDS_MAX = 300

/**
 * How coordinators and a service authenticate each other: a shared secret that signs each request, or a bearer token.
 */
export type ServiceCredentials = { readonly secret: string } | { readonly token: string } | 'none'

/** Extracts the credentials from configuration keys or flags. */
export function serviceCredentialsOf({
  secret,
  token,
}: Partial<Record<'secret' | 'token', string | undefined>>): ServiceCredentials {
  if (secret !== undefined) return { secret }
  return token === undefined ? 'none' : { token }
}

/** What a signature covers. */
export interface SignedRequest {
  readonly method: string
  /** The path from `/v1` on, with the query: `/v1/in-doubt?cluster=trips`. A proxy's prefix is not signed. */
  readonly target: string
  readonly body: Uint8Array | string
}

/** HMAC-SHA-256 over `<seconds>.<METHOD>.<target>.<body>`, in the header's form. */
export function signRequest(secret: string, seconds: number, { method, target, body }: SignedRequest): string {
  const mac = createHmac('sha256', secret).update(`${seconds}.${method}.${target}.`).update(body).digest('hex')
  return `t=${seconds},v1=${mac}`
}

/**
 * Proves that a service voted commit for a branch, when an application relays the vote to the coordinators:
 * HMAC-SHA-256 over `vote.<participant>.<gid>.commit`, keyed with the secret or the token. With `none` there is no key,
 * and no proof.
 */
export function voteProof(credentials: ServiceCredentials, participant: string, gid: string): string {
  const key = credentials === 'none' ? '' : 'token' in credentials ? credentials.token : credentials.secret
  return createHmac('sha256', key).update(`vote.${participant}.${gid}.commit`).digest('hex')
}

/** Verifies a proof from `voteProof`. */
export function isVoteProof(credentials: ServiceCredentials, participant: string, gid: string, proof: string): boolean {
  return credentials !== 'none' && constantTimeEqual(proof, voteProof(credentials, participant, gid))
}

/** The headers that authenticate a request. */
export function credentialHeaders(
  credentials: ServiceCredentials,
  seconds: number,
  request: SignedRequest,
): Record<string, string> {
  if (credentials === 'none') return {}
  if ('token' in credentials) return { authorization: `Bearer ${credentials.token}` }
  return { [SIGNATURE_HEADER]: signRequest(credentials.secret, seconds, request) }
}

/**
 * Whether a request comes from a caller that has the credentials.
 *
 * @param header looks up a header by its lower-case name
 * @returns undefined when it does; otherwise a message that reveals no secret
 */
export function checkCredentials(
  credentials: ServiceCredentials,
  seconds: number,
  request: SignedRequest,
  header: (name: string) => string | undefined,
): string | undefined {
  if (credentials === 'none') return undefined
  if ('token' in credentials) {
    const given = header('authorization') ?? ''
    return constantTimeEqual(given, `Bearer ${credentials.token}`) ? undefined : 'the bearer token is missing or wrong'
  }
  const given = header(SIGNATURE_HEADER) ?? ''
  const signedSeconds = Number(/^t=(\d{1,12}),v1=[0-9a-f]{64}$/.exec(given)?.[1])
  if (Number.isNaN(signedSeconds)) return `the ${SIGNATURE_HEADER} header is missing or malformed`
  if (!constantTimeEqual(given, signRequest(credentials.secret, signedSeconds, request)))
    return 'the signature is wrong'
  if (Math.abs(seconds - signedSeconds) <= SIGNATURE_SECONDS_MAX) return undefined
  return `the signature is ${Math.round(Math.abs(seconds - signedSeconds))} s off; synchronize the clocks of both sides`
}

/** Compares digests, so that the time reveals neither the first difference nor the lengths. */
function constantTimeEqual(one: string, other: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(digest(one), digest(other))
}
