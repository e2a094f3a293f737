import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { join } from 'node:path'
import type { Command } from 'commander'
import { ConcordatError, toError } from '../../base/index.ts'
import { bold, printLine } from '../../base/terminal.ts'
import type { CertificateSubject, KeyPair } from './certificate-authority.ts'
import { wholeNumber } from './flag-values.ts'
import { printTable } from './output.ts'

interface CertificatesFlags {
  readonly days: number
  readonly renew?: boolean
}

/** The arguments of `certificates` are invalid. Nothing was written. */
export class CertificatesCallError extends ConcordatError {
  readonly code = 'CERTIFICATES_CALL_INVALID'
}

const AUTHORITY = 'fleet-ca'
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/
const HOST = /^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$/

/** `concordat certificates`: a fleet's certificate authority, and certificates that it signs. */
export function addCertificatesCommand(program: Command): void {
  program
    .command('certificates')
    .description("make a fleet's certificate authority, and certificates for coordinators, applications and operators")
    .argument('<directory>', 'where the files are, or will be')
    .argument('<names...>', 'a coordinator with its hosts, node1=10.0.0.1,node1.internal, or any other caller: anna')
    .option('--days <n>', 'how long the certificates are valid', wholeNumber, 365)
    .option('--renew', 'replace existing certificates, with new keys; a name alone keeps its hosts')
    .action(make)
}

async function make(directory: string, names: readonly string[], { days, renew = false }: CertificatesFlags) {
  if (/^[\w.-]+=/.test(directory) && !existsSync(directory))
    throw new CertificatesCallError(`the directory comes first, such as ./tls ${directory}. Nothing was written`)
  const subjects = names.map(parseSubject).map((subject) => withExistingHosts(subject, directory))
  const taken = subjects.find(({ name }) => existsSync(join(directory, `${name}.crt`)))
  if (taken !== undefined && !renew)
    throw new CertificatesCallError(`${taken.name}.crt already exists; add --renew to replace it. Nothing was written`)
  const { CertificateAuthority } = await import('./certificate-authority.ts')
  mkdirSync(directory, { recursive: true })
  const nowMs = Date.now()
  const known = readAuthority(directory)
  const authority = known ?? (await CertificateAuthority.make(nowMs))
  const issuer = await CertificateAuthority.open(authority).catch((cause) => {
    throw new CertificatesCallError(`${AUTHORITY}.crt and ${AUTHORITY}.key can't be used: ${toError(cause).message}`, {
      cause,
    })
  })
  if (known === undefined) write(directory, AUTHORITY, authority)
  const replaced = subjects.flatMap(({ name }) => existingCertificate(directory, name) ?? [])
  const rows: string[][] = []
  for (const subject of subjects) {
    const made = await issuer.issue(subject, days, nowMs)
    write(directory, subject.name, made)
    const use = subject.hosts.length > 0 ? `coordinator at ${subject.hosts.join(', ')}` : 'caller'
    rows.push([`${subject.name}.crt`, `${subject.name}.key`, use, made.until.toISOString().slice(0, 10)])
  }
  printTable(['CERTIFICATE', 'KEY', 'FOR', 'VALID UNTIL'], rows)
  printLine(`\nSigned by ${join(directory, AUTHORITY)}.crt. Each machine needs that file and its own pair:`)
  const [{ name }] = subjects as [CertificateSubject]
  printLine(`  tls: { key: ${name}.key, cert: ${name}.crt, ca: ${AUTHORITY}.crt }`)
  if (replaced.length > 0) {
    printLine(
      'The old certificates stay valid. Once they are no longer in use, add them to `access` on every coordinator:',
    )
    printLine(`  revoked: [${replaced.map(({ serialNumber }) => `"${serialNumber}"`).join(', ')}]`)
  }
  if (known === undefined)
    printLine(bold(`Keep ${AUTHORITY}.key away from these machines: with it anyone can join the fleet.`))
}

/** `node1=10.0.0.1,node1.internal` or `anna`. @throws CertificatesCallError */
function parseSubject(text: string): CertificateSubject {
  const [name = '', ...rest] = text.split('=')
  const hosts = rest.length === 0 ? [] : rest.join('=').split(',')
  if (!NAME.test(name) || name === AUTHORITY)
    throw new CertificatesCallError(`${JSON.stringify(name)} is not a name for a file; use letters, digits and . _ -`)
  const wrong = hosts.find((host) => isIP(host) === 0 && !HOST.test(host))
  if (wrong === undefined) return { name, hosts }
  throw new CertificatesCallError(
    `${JSON.stringify(wrong)} is not a host; give addresses or host names without a port, such as node1=10.0.0.1`,
  )
}

/**
 * Coordinators load a renewed certificate immediately, and one that lacks their hosts would disconnect them from the
 * fleet.
 */
function withExistingHosts(subject: CertificateSubject, directory: string): CertificateSubject {
  if (subject.hosts.length > 0) return subject
  const { subjectAltName = '' } = existingCertificate(directory, subject.name) ?? {}
  const hosts = subjectAltName.split(', ').flatMap((each) => /^(?:DNS|IP Address):(.+)/.exec(each)?.[1] ?? [])
  return { ...subject, hosts }
}

/** Undefined if there is none, or it is damaged. */
function existingCertificate(directory: string, name: string): X509Certificate | undefined {
  try {
    return new X509Certificate(readFileSync(join(directory, `${name}.crt`)))
  } catch {
    return undefined
  }
}

/** Undefined when there is none yet. @throws CertificatesCallError if only the certificate or only the key exists */
function readAuthority(directory: string): KeyPair | undefined {
  const [cert, key] = ['crt', 'key'].map((extension) => join(directory, `${AUTHORITY}.${extension}`)) as [
    string,
    string,
  ]
  if (!existsSync(cert) && !existsSync(key)) return undefined
  const missing = [cert, key].find((file) => !existsSync(file))
  if (missing === undefined) return { cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') }
  throw new CertificatesCallError(`${missing} is missing; restore it, or name an empty directory for a new authority`)
}

/** Coordinators reload changed files automatically, so each file is replaced atomically. */
function write(directory: string, name: string, { cert, key }: KeyPair): void {
  for (const [extension, text] of [
    ['key', key],
    ['crt', cert],
  ] as const) {
    const file = join(directory, `${name}.${extension}`)
    writeFileSync(`${file}.new`, text, { mode: extension === 'key' ? 0o600 : 0o644 })
    renameSync(`${file}.new`, file)
  }
}
