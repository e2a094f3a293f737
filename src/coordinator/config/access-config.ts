import * as z from 'zod'
import { oneOrMore, type ReportIssue } from './schema-helpers.ts'

/** The roles of callers. */
export const ROLES = ['coordinator', 'application', 'participant', 'viewer', 'operator'] as const
export type CallerRole = (typeof ROLES)[number]

const names = oneOrMore(z.array(z.string().min(1)))

const token = z.strictObject({
  name: z.string().min(1),
  // Coordinators have no tokens: they authenticate with their server certificate.
  role: z.enum(ROLES).exclude(['coordinator']),
  /** Only the hash is configured, so that a configuration file does not reveal the token. */
  sha256: z.string().regex(/^[0-9a-fA-F]{64}$/, 'expected 64 hexadecimal digits: printf %s "$TOKEN" | sha256sum'),
})

/**
 * A certificate's serial number as `openssl x509 -serial` or `-text` prints it. It has at most 20 bytes (RFC 5280
 * §4.1.2.2).
 */
const serial = z
  .string()
  .transform(normalSerial)
  .pipe(
    z
      .string()
      .regex(/^[0-9A-F]{1,40}$/, 'expected a serial number in hexadecimal: openssl x509 -noout -serial -in FILE'),
  )

/** The canonical form of a serial number: upper case, without separators and leading zeros. */
export function normalSerial(text: string): string {
  return text
    .toUpperCase()
    .replace(/[\s:]/g, '')
    .replace(/^(SERIAL=|0X)?0*(?=.)/, '')
}

/** Certificate names and tokens for each role. A role that lists none is granted to every certificate. */
export const accessSchema = z.strictObject({
  coordinator: names.optional(),
  application: names.optional(),
  participant: names.optional(),
  viewer: names.optional(),
  operator: names.optional(),
  tokens: z.array(token).default([]),
  /**
   * Serial numbers of revoked certificates. Fingerprints would not do: the owner of an ECDSA certificate can change its
   * signature, and so its fingerprint, without invalidating it.
   */
  revoked: oneOrMore(z.array(serial)).optional(),
  /** Which overrides need the approval of a second operator. */
  approvals: z.enum(['none', 'againstDecision']).optional(),
})

export type AccessConfig = z.output<typeof accessSchema>

/** The configuration keys that control access. */
export interface AccessKeys {
  readonly access?: AccessConfig | undefined
  readonly tls?: { readonly ca?: string | undefined } | undefined
}

/** Whether only some callers have a role, because the configuration lists names or tokens for it. */
export function isReserved(access: AccessConfig | undefined, role: CallerRole): boolean {
  return access?.[role] !== undefined || access?.tokens.some((token) => token.role === role) === true
}

export function checkAccessConfig({ access, tls }: AccessKeys, report: ReportIssue): void {
  for (const role of ROLES)
    if ((access?.[role]?.length ?? 0) > 0 && tls?.ca === undefined)
      report(`access.${role}`, 'lists certificate names, which need mutual TLS; set tls.ca, or use tokens')
  if ((access?.revoked?.length ?? 0) > 0 && tls?.ca === undefined)
    report('access.revoked', 'lists certificates, which need mutual TLS; set tls.ca')
  // Unless operators are named, the owner of any certificate could approve an override.
  if (access?.approvals === 'againstDecision' && !isReserved(access, 'operator'))
    report(
      'access.approvals',
      'needs operators with names: list their certificates in access.operator, or their tokens',
    )
}
