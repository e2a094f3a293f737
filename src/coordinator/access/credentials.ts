import { createHash, type X509Certificate } from 'node:crypto'
import { normalSerial } from '../config/index.ts'

/**
 * A caller's verified credentials. Roles are derived from them and the current rules, so they can be evaluated again
 * after a reload, or on another node.
 */
export interface Credentials {
  /** A certificate that `tls.ca` signed. */
  readonly certificate?: { readonly names: readonly string[]; readonly serial: string } | undefined
  /** The hash of its token, in hexadecimal. */
  readonly tokenSha256?: string | undefined
}

export function callerCredentials(certificate: X509Certificate | undefined, token: string | undefined): Credentials {
  return {
    certificate: certificate && { names: namesIn(certificate), serial: normalSerial(certificate.serialNumber) },
    tokenSha256: token === undefined ? undefined : createHash('sha256').update(token).digest('hex'),
  }
}

/** A certificate's common name and DNS names. */
function namesIn({ subject, subjectAltName = '' }: X509Certificate): readonly string[] {
  const common = subject?.split('\n').flatMap((line) => (line.startsWith('CN=') ? [line.slice(3)] : [])) ?? []
  // Splitting is safe: Node quotes a name that contains a comma, and escapes the comma.
  const others = subjectAltName.split(', ').flatMap((each) => (each.startsWith('DNS:') ? [each.slice(4)] : []))
  return [...new Set([...common, ...others])]
}

/** Whether `name` matches one of the patterns, in which `*` is a wildcard. */
export function matchesName(patterns: readonly string[] = [], name: string): boolean {
  const asExpression = (pattern: string): string => pattern.replace(/[\\^$.+?()[\]{}|]/g, '\\$&').replaceAll('*', '.*')
  return patterns.some((pattern) => new RegExp(`^${asExpression(pattern)}$`, 's').test(name))
}
