import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { parseAddress, toError } from '../../base/index.ts'
import { type AskOptions, leaderOf } from '../../coordinator/admin-api/index.ts'
import { askKvStatus, type KvStatus } from '../../databases/kv/index.ts'
import type { KvConfig } from '../../participant/index.ts'
import type { CoordinatorAnswer } from './ask-coordinators.ts'
import type { WriteTimes } from './disk-probe.ts'
import { type Finding, Findings } from './finding.ts'
import { describeWrites } from './machine-checks.ts'
import { checkLate } from './participant-checks.ts'

/** Every transaction waits for a durable write here, with its locks held. */
const SLOW_MS = 50
/** A slow participant delays the other branches of its transactions too. */
const SLOW_P99_MS = 1_000
/** A branch is normally settled long before this. */
const DOUBT_WARNING_MS = 60_000

/** Checks write latency for a key-value store. */
export function checkKeyValueWriteLatency(times: WriteTimes, findings: Findings): void {
  const what = describeWrites(times)
  if (times.p50Ms <= SLOW_MS && times.p99Ms <= SLOW_P99_MS) findings.ok('diskLatency', `${what}.`)
  else
    findings.warning(
      'diskSlow',
      `${what}. Each transaction that writes here waits for one, with its locks held.`,
      'Put the data directory on a faster disk of its own.',
    )
}

/** Checks the participant using the status that it reports, on the port for applications. */
export async function checkKeyValuePort(config: KvConfig, options: AskOptions): Promise<readonly Finding[]> {
  const findings = new Findings(`participant ${config.name}`)
  const endpoint = ownEndpoint(config)
  const tls = options.tls === undefined ? {} : { tls: { ...options.tls, ...endpoint.named } }
  try {
    checkStatus(await askKvStatus(endpoint, { timeoutMs: options.timeoutMs, ...tls }), config, findings)
  } catch (error) {
    findings.error(
      'noAnswer',
      toError(error).message,
      'Check that it runs and that its certificate is accepted. Its log says more.',
    )
  }
  return findings.found
}

function checkStatus(status: KvStatus, { name, cluster, listen }: KvConfig, findings: Findings): void {
  if (status.name !== name || status.cluster !== cluster)
    return findings.error(
      'wrongParticipant',
      `${status.name} of cluster ${status.cluster} answers at ${listen}, but the configuration is for ${name} of ${cluster}.`,
      'Correct listen, or stop the other participant.',
    )
  findings.ok('answers', `It answers at ${listen}; ${status.open} branches are open.`)
  if (status.log.spaceLow)
    findings.error(
      'diskFull',
      'Its disk is full except for the space reserved for decisions, so it refuses new branches.',
      'Free disk space.',
    )
  const [oldest] = status.inDoubt
  if (oldest !== undefined && oldest.ageMs > DOUBT_WARNING_MS)
    findings.warning(
      'longInDoubt',
      `${status.inDoubtCount === 1 ? 'A branch has' : `${status.inDoubtCount} branches have`} been in doubt for ${Math.round(oldest.ageMs / 1_000)} s${status.inDoubtCount === 1 ? '' : ' at most'}.`,
      'To see what they block: concordat participant status. To see the decision: concordat outcome TXID.',
    )
}

/** Checks that the participant is connected to the leader, once, and acknowledges its decisions. */
export function checkConnectedToLeader(name: string, answers: readonly CoordinatorAnswer[]): readonly Finding[] {
  const findings = new Findings(`participant ${name}`)
  const leader = leaderOf(answers)
  const known = leader?.participants.find((each) => each.name === name)
  if (leader === undefined)
    findings.error(
      'noLeader',
      'None of the coordinators that answer is the leader, so branches in doubt here keep their locks.',
      'Run concordat doctor on the coordinators.',
    )
  else if (known === undefined || known.instances === 0)
    findings.error(
      'noInstance',
      `It is not connected to the leader, node ${leader.node}, so transactions that need its vote wait until their deadline and abort.`,
      'Start it. If it runs, check in its log that it reaches every coordinator and that its certificates are accepted.',
    )
  else if (known.instances > 1)
    findings.error(
      'severalInstances',
      `${known.instances} processes use the name ${name}, but only one has the data. The others vote abort for its branches.`,
      'Stop the others, or give each key-value store its own name.',
    )
  else findings.ok('takesPart', `It is connected to the leader, node ${leader.node}.`)
  if (known !== undefined) checkLate(known, findings)
  return findings.found
}

/**
 * Its port as seen from this machine. If it listens on every address, the host or server name comes from its
 * certificate.
 */
function ownEndpoint({ listen, tls }: KvConfig): {
  readonly host: string
  readonly port: number
  readonly named: { readonly serverName?: string }
} {
  // The schema has checked it.
  const { host, port } = parseAddress(listen)!
  if (host !== '0.0.0.0' && host !== '::') return { host, port, named: {} }
  const own = tls === undefined ? undefined : nameIn(tls.cert)
  if (own === undefined) return { host: '127.0.0.1', port, named: {} }
  return isIP(own) === 0 ? { host: '127.0.0.1', port, named: { serverName: own } } : { host: own, port, named: {} }
}

/** The first name or address in a certificate. Another check reports an unreadable one. */
function nameIn(certificate: string): string | undefined {
  try {
    const names = new X509Certificate(readFileSync(certificate)).subjectAltName ?? ''
    return /(?:DNS|IP Address):([^,\s]+)/.exec(names)?.[1]
  } catch {
    return undefined
  }
}
