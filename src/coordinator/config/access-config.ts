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

/** Certificate names and tokens for each role. A role that lists none is granted to no one. */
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

interface FleetKeys extends AccessKeys {
  readonly members: readonly unknown[]
  readonly join: boolean
  readonly http?: object | undefined
}

export function checkAccessConfig({ access, tls, members, join, http }: FleetKeys, report: ReportIssue): void {
  if (tls?.ca === undefined) {
    for (const role of ROLES)
      if ((access?.[role]?.length ?? 0) > 0)
        report(`access.${role}`, 'lists certificate names, which need mutual TLS; set tls.ca, or use tokens')
    if ((access?.revoked?.length ?? 0) > 0)
      report('access.revoked', 'lists certificates, which need mutual TLS; set tls.ca')
  } else if (access === undefined) {
    report(
      'access',
      'is missing; with tls.ca, list the certificate names of each role, as in { coordinator: ["node*"], application: [shop], operator: [anna] }',
    )
  } else if (access.coordinator === undefined && (members.length > 1 || join || http !== undefined)) {
    report(
      'access.coordinator',
      'is missing, so the coordinators would refuse each other and the gateway; list the names of their certificates',
    )
  }
}
