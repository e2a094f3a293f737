import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import type { AskOptions } from '../../coordinator/admin-api/index.ts'
import { parseEndpoint, TlsMaterial } from '../../protocol/wire/index.ts'
import type { CoordinatorAnswer } from './ask-coordinators.ts'
import { type Finding, Findings } from './finding.ts'

const DAY_MS = 86_400_000
/** Warn when a certificate expires in fewer days than this. */
const RENEW_DAYS = 30

/**
 * Checks the certificates that coordinators present now. The file on disk may be newer than the one in use, and a
 * certificate for another address locks out every caller, with errors that say less than this finding.
 */
export async function checkServedCertificates(
  answers: readonly CoordinatorAnswer[],
  options: AskOptions,
  nowMs: number,
): Promise<readonly Finding[]> {
  if (options.tls === undefined) return []
  const found = await Promise.all(
    answers.map(async ({ address, status }) => {
      const certificate = await fetchCertificate(address, options)
      if (certificate === undefined) return []
      const findings = new Findings(status === undefined ? `coordinator at ${address}` : `coordinator ${status.node}`)
      checkServedCertificate(address, certificate, nowMs, findings)
      return findings.found
    }),
  )
  return found.flat()
}

/** The certificate that a server presents, trusted or not; undefined if it presents none. */
function fetchCertificate(address: string, { tls = {}, timeoutMs }: AskOptions): Promise<X509Certificate | undefined> {
  const { host, port } = parseEndpoint(address)
  return new Promise((resolve) => {
    const end = (socket: TLSSocket | undefined, certificate: X509Certificate | undefined): void => {
      // Close cleanly: a connection that breaks during the handshake makes the server log a warning.
      socket?.end().unref()
      resolve(certificate)
    }
    try {
      const name = isIP(host) === 0 ? { servername: host } : {}
      const secureContext = TlsMaterial.of(tls).context
      // Unverified on purpose: this connection sends nothing and only reads the certificate.
      const socket = connect({ host, port, secureContext, rejectUnauthorized: false, ...name })
      socket.setTimeout(timeoutMs, () => end(socket, undefined))
      socket.on('error', () => end(socket, undefined))
      socket.on('secureConnect', () => end(socket, socket.getPeerX509Certificate()))
    } catch {
      // Another check reports unusable TLS files.
      end(undefined, undefined)
    }
  })
}

function checkServedCertificate(
  address: string,
  certificate: X509Certificate,
  nowMs: number,
  findings: Findings,
): void {
  const { host } = parseEndpoint(address)
  const covers = isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)
  if (covers === undefined)
    findings.error(
      'certificateAddress',
      `Its certificate at ${address} is not valid for ${host} (its names: ${certificate.subjectAltName ?? 'none'}), so callers refuse the connection.`,
      `Issue a certificate with ${isIP(host) === 0 ? 'DNS' : 'IP'}:${host} in subjectAltName. It takes effect as soon as the file is replaced.`,
    )
  checkValidity(`Its certificate at ${address}`, certificate, nowMs, findings)
}

/** @param which names the certificate; begins the message */
export function checkValidity(
  which: string,
  { validFrom, validTo }: X509Certificate,
  nowMs: number,
  findings: Findings,
): void {
  const days = Math.floor((Date.parse(validTo) - nowMs) / DAY_MS)
  const renew = 'Renew it. New files take effect without a restart.'
  if (Date.parse(validFrom) > nowMs)
    findings.error('certificateNotYet', `${which} is not valid before ${validFrom}.`, "Check this machine's clock.")
  else if (days < 0) findings.error('certificateExpired', `${which} expired on ${validTo}.`, renew)
  else if (days < RENEW_DAYS) findings.warning('certificateEnds', `${which} expires in ${days} days.`, renew)
  else findings.ok('certificate', `${which} is valid until ${validTo}.`)
}
