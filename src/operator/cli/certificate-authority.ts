// @peculiar/x509 resolves its dependencies through reflection metadata, so this polyfill must be loaded first.
import 'reflect-metadata'
import { createPrivateKey } from 'node:crypto'
import { isIP } from 'node:net'
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  cryptoProvider,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509'

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const DAY_MS = 86_400_000
const AUTHORITY_DAYS = 3_650
/** Certificates are backdated to tolerate clock skew. */
const BACKDATE_MS = 3_600_000

/** A certificate and its private key, as PEM strings. */
export interface KeyPair {
  readonly cert: string
  readonly key: string
}

/** The program or person to which a certificate is issued. */
export interface CertificateSubject {
  readonly name: string
  /** A coordinator's host names and addresses; empty for an application or a person, which act only as clients. */
  readonly hosts: readonly string[]
}

/** The certificate authority of one fleet. */
export class CertificateAuthority {
  readonly #certificate: X509Certificate
  readonly #key: CryptoKey

  private constructor(certificate: X509Certificate, key: CryptoKey) {
    this.#certificate = certificate
    this.#key = key
  }

  static async make(nowMs: number): Promise<KeyPair> {
    const keys = await makeKeys()
    const certificate = await X509CertificateGenerator.createSelfSigned({
      name: [{ CN: ['fleet-ca'] }],
      keys,
      signingAlgorithm: ALGORITHM,
      ...validity(nowMs, AUTHORITY_DAYS),
      extensions: [
        new BasicConstraintsExtension(true, 0, true),
        new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
        await SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    })
    return { cert: pemOf(certificate), key: await keyToPem(keys.privateKey) }
  }

  /** @throws Error when the strings are not a certificate and its key */
  static async open({ cert, key }: KeyPair): Promise<CertificateAuthority> {
    const bytes = createPrivateKey(key).export({ type: 'pkcs8', format: 'der' })
    const imported = await crypto.subtle.importKey('pkcs8', bytes, ALGORITHM, false, ['sign'])
    return new CertificateAuthority(new X509Certificate(cert), imported)
  }

  async issue(
    { name, hosts }: CertificateSubject,
    days: number,
    nowMs: number,
  ): Promise<KeyPair & { readonly until: Date }> {
    const keys = await makeKeys()
    const { notBefore, notAfter } = validity(nowMs, days)
    const until = new Date(Math.min(notAfter.getTime(), this.#certificate.notAfter.getTime()))
    const names = hosts.map((host) => ({ type: isIP(host) === 0 ? ('dns' as const) : ('ip' as const), value: host }))
    // Coordinators are also clients of each other.
    const usages = [ExtendedKeyUsage.clientAuth, ...(hosts.length > 0 ? [ExtendedKeyUsage.serverAuth] : [])]
    const certificate = await X509CertificateGenerator.create({
      subject: [{ CN: [name] }],
      issuer: this.#certificate.subjectName,
      publicKey: keys.publicKey,
      signingKey: this.#key,
      signingAlgorithm: ALGORITHM,
      notBefore,
      notAfter: until,
      extensions: [
        new BasicConstraintsExtension(false, undefined, true),
        new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
        new ExtendedKeyUsageExtension(usages),
        await AuthorityKeyIdentifierExtension.create(this.#certificate.publicKey),
        ...(names.length > 0 ? [new SubjectAlternativeNameExtension(names)] : []),
      ],
    })
    return { cert: pemOf(certificate), key: await keyToPem(keys.privateKey), until }
  }
}

cryptoProvider.set(crypto)

function makeKeys(): Promise<CryptoKeyPair> {
  return crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
}

function validity(nowMs: number, days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  return { notBefore: new Date(nowMs - BACKDATE_MS), notAfter: new Date(nowMs + days * DAY_MS) }
}

function pemOf(certificate: X509Certificate): string {
  return `${certificate.toString('pem').trim()}\n`
}

async function keyToPem(key: CryptoKey): Promise<string> {
  const bytes = Buffer.from(await crypto.subtle.exportKey('pkcs8', key))
  return createPrivateKey({ key: bytes, format: 'der', type: 'pkcs8' })
    .export({ type: 'pkcs8', format: 'pem' })
    .toString()
}
