import { systemClock, toError } from '../../base/index.ts'
import type { EtcdMember } from '../../consensus/etcd/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { etcdConnectionOf, etcdPrefixOf } from '../../coordinator/server/index.ts'
import { type Finding, Findings } from './finding.ts'

/** The first release whose messages Concordat uses. */
const OLDEST = [3, 4]
/** etcd's quota unless `--quota-backend-bytes` sets another one. Members before 3.6 do not report theirs. */
const DEFAULT_QUOTA = 2 * 1024 ** 3
/** Warn at this fraction of the quota, while there is still time to act. */
const NEARLY_FULL = 0.8
const SLOW_MS = 100

type Failed = Extract<EtcdMember, { kind: 'failed' }>
type Working = Extract<EtcdMember, { kind: 'working' }>

/** Checks the members of the etcd that keeps the decisions. */
export function checkEtcd(members: readonly EtcdMember[]): readonly Finding[] {
  if (members.length === 0) return []
  const findings = new Findings('etcd')
  for (const member of members) {
    if (member.status !== undefined) checkStatus(member.endpoint, member.status, findings)
    if (member.kind === 'failed') reportFailure(member, findings)
    else checkSpeed(member, findings)
  }
  const working = members.filter((member) => member.kind === 'working')
  if (working.some(({ isCompactionDenied }) => isCompactionDenied))
    findings.warning(
      'etcdCompactionDenied',
      'log.compact is true, but other applications use this etcd, or the coordinators lack the role root. Without compaction its store fills up, and then nothing can be decided.',
      'Start etcd with --auto-compaction-retention, and set log.compact to false (docs/operating/etcd.md#privileges).',
    )
  // One working member proves that there is a majority, even if it is not listed.
  if (working.length > 0) checkSpares(working.length, members.length, findings)
  else if (!members.some(isDenied))
    findings.error(
      'etcdNoQuorum',
      `0 of ${members.length} members answer, so nothing can be decided.`,
      'Start a majority of the members, or correct log.endpoints and log.tls.',
    )
  return findings.found
}

function isDenied(member: EtcdMember): boolean {
  return member.kind === 'failed' && (member.reason === 'denied' || member.reason === 'noUser')
}

function checkSpares(working: number, listed: number, findings: Findings): void {
  if (working >= 3) return
  findings.warning(
    'etcdNoSpare',
    `Only ${working === 1 ? 'one member works' : 'two members work'}, of ${listed} in log.endpoints: one more failure may stop all decisions.`,
    'Run three members of etcd, and list all of them in log.endpoints.',
  )
}

function reportFailure(member: Failed, findings: Findings): void {
  const { endpoint, reason, message } = member
  if (isDenied(member))
    findings.error(
      'etcdDenied',
      `${endpoint} does not let the coordinators read and write their log (${message}).`,
      'Grant the user of the certificate in log.tls readwrite on log.prefix, and start etcd with --client-cert-auth (docs/operating/etcd.md#privileges).',
    )
  else if (reason === 'learner')
    findings.warning(
      'etcdLearner',
      `${endpoint} is a learner, so the coordinators skip it.`,
      'When it has caught up, run `etcdctl member promote`.',
    )
  else findings.warning('etcdNoAnswer', message, 'Check that it runs, that its port is open, and that log.tls fits.')
}

function checkStatus(endpoint: string, status: NonNullable<EtcdMember['status']>, findings: Findings): void {
  const { version, bytes, quotaBytes, errors } = status
  const quota = quotaBytes || DEFAULT_QUOTA
  const [major = 0, minor = 0] = version.split('.').map(Number)
  if (major < OLDEST[0]! || (major === OLDEST[0] && minor < OLDEST[1]!))
    findings.error('etcdTooOld', `${endpoint} is etcd ${version}.`, 'Upgrade it to 3.4 or newer.')
  for (const alarm of errors)
    findings.error(
      'etcdAlarm',
      `${endpoint} reports: ${alarm}.`,
      'For NOSPACE: compact and defragment it, then `etcdctl alarm disarm` (docs/operating/etcd.md).',
    )
  if (bytes > quota * NEARLY_FULL)
    findings.warning(
      'etcdNearlyFull',
      `The store of ${endpoint} has ${(bytes / 1e9).toFixed(1)} GB. At its quota (${(quota / 1e9).toFixed(1)} GB${quotaBytes > 0 ? '' : ' by default'}) etcd rejects writes.`,
      'Defragment it, or raise --quota-backend-bytes.',
    )
}

function checkSpeed({ endpoint, status, readMs }: Working, findings: Findings): void {
  if (status === undefined)
    findings.warning(
      'etcdStatusDenied',
      `${endpoint} works, but shows its size and its alarms only to the role root.`,
      'Upgrade it to etcd 3.6.12 or newer, or check them with `etcdctl endpoint status` as root.',
    )
  if (readMs > SLOW_MS)
    findings.warning(
      'etcdSlow',
      `${endpoint} took ${Math.round(readMs)} ms for a read that a majority confirms.`,
      'Every decision waits for etcd: give its members fast disks of their own, and a low-latency network between them.',
    )
  else if (status !== undefined)
    findings.ok('etcdAnswers', `${endpoint} answers: etcd ${status.version}, ${(status.bytes / 1e6).toFixed(0)} MB.`)
}

/** Inspects every configured member of etcd. Empty when the log is not in etcd. @param timeoutMs for each call */
export async function askEtcd(
  config: Pick<ServerConfig, 'log' | 'cluster'>,
  timeoutMs: number,
): Promise<readonly EtcdMember[]> {
  const { kind, compact = true } = config.log
  if (kind !== 'etcd') return []
  const { inspectMember } = await import('../../consensus/etcd/index.ts')
  const { endpoints, tls } = etcdConnectionOf(config.log)
  const inspection = { tls, prefix: etcdPrefixOf(config), compacts: compact, clock: systemClock, timeoutMs }
  return await Promise.all(
    endpoints.map((endpoint) =>
      inspectMember(endpoint, inspection).catch((error: unknown): EtcdMember => {
        const { message } = toError(error)
        return { kind: 'failed', endpoint, status: undefined, reason: 'unavailable', message }
      }),
    ),
  )
}
