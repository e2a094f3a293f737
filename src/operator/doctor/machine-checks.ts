import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { decodeText, toError } from '../../base/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { checkValidity } from './certificate-checks.ts'
import { timeDurableWrites, type WriteTimes } from './disk-probe.ts'
import { type Finding, Findings } from './finding.ts'

/** statfs types of tmpfs and ramfs. */
const IN_MEMORY: ReadonlySet<number> = new Set([0x01021994, 0x858458f6])
/** Space for the three log segments that are allocated in advance, at their default size. */
export const AHEAD_BYTES = 50e6

/** A data directory, and the demands on its disk. */
export interface DataDirectory {
  readonly data: string
  /** How much its log may grow. */
  readonly growthBytes: number
  readonly checkLatency: (times: WriteTimes, findings: Findings) => void
}

/** Checks a coordinator's disk and TLS files. */
export async function checkMachine(config: ServerConfig, nowMs: number): Promise<readonly Finding[]> {
  const { data, snapshots, raft } = config
  const aheadBytes = raft.segmentBytes === undefined ? AHEAD_BYTES : 3 * raft.segmentBytes
  const growthBytes = snapshots.bytes + snapshots.tailBytes + aheadBytes
  const checkLatency: DataDirectory['checkLatency'] = (times, findings) => checkWriteLatency(times, config, findings)
  // With a log in etcd, a coordinator writes nothing to its disk.
  const disk = config.log.kind === 'etcd' ? [] : await checkDisk({ data, growthBytes, checkLatency })
  return [...disk, ...checkTls(config, 'may decide transactions', nowMs)]
}

/** Checks that a data directory is on a real disk, with free space and fast durable writes. */
export async function checkDisk({ data, growthBytes, checkLatency }: DataDirectory): Promise<readonly Finding[]> {
  const findings = new Findings('data directory')
  const directory = nearestExisting(data)
  if (directory !== data)
    findings.warning(
      'dataMissing',
      `${data} does not exist, so the disk checks below are for ${directory}.`,
      'That is fine before the first start. Otherwise run this on the machine of that process, or correct data in the configuration.',
    )
  try {
    await checkFreeSpace(directory, growthBytes, findings)
    checkLatency(await timeDurableWrites(directory), findings)
  } catch (thrown) {
    const error = toError(thrown) as NodeJS.ErrnoException
    findings.error(
      'diskUnusable',
      `A durable write in ${directory} fails (${error.code ?? error.message}).`,
      'Check the path, its permissions and the disk, and run this as the same user as the process.',
    )
  }
  return findings.found
}

function nearestExisting(path: string): string {
  return existsSync(path) || dirname(path) === path ? path : nearestExisting(dirname(path))
}

async function checkFreeSpace(directory: string, wanted: number, findings: Findings): Promise<void> {
  const { type, bavail, bsize } = await statfs(directory)
  if (IN_MEMORY.has(type))
    findings.error(
      'diskInMemory',
      `${directory} is in memory (tmpfs), so all votes and decisions in it are lost when the machine stops.`,
      'Put the data directory on a disk.',
    )
  const free = bavail * bsize
  const gigabytes = (bytes: number): string => `${(bytes / 1e9).toFixed(1)} GB`
  if (free < wanted)
    findings.warning(
      'diskNearlyFull',
      `${gigabytes(free)} are free, but the log may grow by ${gigabytes(wanted)}. With a full disk, new transactions are refused.`,
      'Free disk space, or move the data directory to a larger disk.',
    )
  else findings.ok('diskRoom', `${gigabytes(free)} are free.`)
}

/** Every decision waits for a durable write on a majority, and a leader with a stalled disk hands over. */
function checkWriteLatency(times: WriteTimes, { raft }: ServerConfig, findings: Findings): void {
  const { p50Ms, p99Ms } = times
  const what = describeWrites(times)
  const advice = 'Put the data directory on a faster disk of its own: every decision waits for such a write.'
  if (p50Ms > raft.electionTimeoutMs / 2)
    findings.error(
      'diskTooSlow',
      `${what}, but the election timeout is ${raft.electionTimeoutMs} ms, so this node can't stay leader.`,
      advice,
    )
  else if (p50Ms > raft.heartbeatMs || p99Ms > raft.electionTimeoutMs)
    findings.warning('diskSlow', `${what}. Decisions are slow, and this node sometimes loses the leadership.`, advice)
  else findings.ok('diskLatency', `${what}.`)
}

/** The measured latencies, as the beginning of a sentence. */
export function describeWrites({ p50Ms, p99Ms, maxMs, count }: WriteTimes): string {
  const ms = (value: number): string => (value < 10 ? value.toFixed(2) : value.toFixed(0))
  return `A durable write of 4 KiB takes ${ms(p50Ms)} ms (median of ${count}; p99 ${ms(p99Ms)}, longest ${ms(maxMs)})`
}

/** @param danger completes "every client that reaches the port …", for a configuration without `tls.ca` */
export function checkTls({ tls }: Pick<ServerConfig, 'tls'>, danger: string, nowMs: number): readonly Finding[] {
  const findings = new Findings('TLS')
  if (tls === undefined) {
    findings.ok(
      'tlsOff',
      'TLS is off, so the port is open on loopback only and the whole fleet must run on this machine.',
    )
    return findings.found
  }
  if (tls.ca === undefined)
    findings.warning(
      'tlsOneSided',
      `tls.ca is missing, so every client that reaches the port ${danger}, even without a certificate.`,
      'Set tls.ca to the certificate authority of your nodes and clients.',
    )
  if (!isReadable(tls.key, findings)) return findings.found
  for (const [key, file] of Object.entries({ cert: tls.cert, ca: tls.ca })) {
    if (file !== undefined && isReadable(file, findings)) checkCertificate(key, file, nowMs, findings)
  }
  return findings.found
}

function isReadable(file: string, findings: Findings): boolean {
  try {
    readFileSync(file)
    return true
  } catch (error) {
    findings.error(
      'tlsUnreadable',
      `${file} can't be read (${toError(error).message}).`,
      'Check the path and the file’s permissions.',
    )
    return false
  }
}

function checkCertificate(key: string, file: string, nowMs: number, findings: Findings): void {
  try {
    const certificate = new X509Certificate(decodeText(readFileSync(file)))
    checkValidity(`tls.${key} (${file})`, certificate, nowMs, findings)
  } catch (error) {
    findings.error(
      'certificateUnreadable',
      `tls.${key} (${file}) is not a certificate (${toError(error).message}).`,
      'Use a PEM file.',
    )
  }
}
