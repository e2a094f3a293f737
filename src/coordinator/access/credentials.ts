import { createHash, type X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { normalSerial } from '../config/index.ts'

/** What a caller has proven. The roles follow from it and the rules in force, so it can be checked again later or elsewhere. */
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

/** Whether a certificate is valid for a host name or address. */
export function isValidForHost(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined
}

/** A certificate's common name and DNS names. */
function namesIn({ subject, subjectAltName = '' }: X509Certificate): readonly string[] {
  const common = subject?.split('\n').flatMap((line) => (line.startsWith('CN=') ? [line.slice(3)] : [])) ?? []
  // Node puts a name with a comma in quotes, and writes the comma as an escape.
  const others = subjectAltName.split(', ').flatMap((each) => (each.startsWith('DNS:') ? [each.slice(4)] : []))
  return [...new Set([...common, ...others])]
}

/** `*` in a configured name stands for any characters. */
export function matchesName(patterns: readonly string[] = [], name: string): boolean {
  const asExpression = (pattern: string): string => pattern.replace(/[\\^$.+?()[\]{}|]/g, '\\$&').replaceAll('*', '.*')
  return patterns.some((pattern) => new RegExp(`^${asExpression(pattern)}$`, 's').test(name))
}
