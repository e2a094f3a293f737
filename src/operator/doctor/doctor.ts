import type { ServerConfig } from '../../coordinator/config/index.ts'
import type { KvConfig } from '../../participant/index.ts'
import type { Deployment } from '../direct-databases/index.ts'
import { askCoordinators } from './ask-coordinators.ts'
import { checkServedCertificates } from './certificate-checks.ts'
import { checkCoordinator, checkReached } from './coordinator-checks.ts'
import { checkDatabases } from './deciding-database-checks.ts'
import { checkDecisions } from './decision-checks.ts'
import { askEtcd, checkEtcd } from './etcd-checks.ts'
import type { Finding, Level } from './finding.ts'
import { checkFleetAnswers } from './fleet-checks.ts'
import { checkConnectedToLeader, checkKeyValuePort, checkKeyValueWriteLatency } from './key-value-checks.ts'
import { AHEAD_BYTES, checkDisk, checkMachine, checkTls } from './machine-checks.ts'
import { checkOrphans } from './orphan-checks.ts'
import { checkNoResources, checkResources } from './resource-checks.ts'
import { checkCalledServices, checkServices } from './service-checks.ts'
import { checkWorkflows } from './workflow-checks.ts'

/** The findings of all checks. */
export interface DoctorReport {
  /** No finding is an error. */
  readonly ok: boolean
  readonly counts: Readonly<Record<Level, number>>
  readonly findings: readonly Finding[]
}

export interface DoctorOptions {
  /** How long to wait for each coordinator and each member of etcd, milliseconds. */
  readonly timeoutMs: number
}

/**
 * Checks databases, services, coordinators and this machine. It changes nothing: its disk test writes to an anonymous
 * file.
 *
 * @example
 * const { ok, findings } = await runDoctor(loadConfig('concordat.yaml'), { timeoutMs: 3_000 })
 */
export async function runDoctor(config: ServerConfig, { timeoutMs }: DoctorOptions): Promise<DoctorReport> {
  const machine = await checkMachine(config, Date.now())
  const addresses = config.members.map(({ address }) => address)
  // After the disk test, because parallel work would distort its measurement.
  const options = { timeoutMs, tls: config.tls }
  const [etcd, resources, workflows, services, answers] = await Promise.all([
    askEtcd(config, timeoutMs),
    checkResources(config),
    checkWorkflows(config.resources, { timeoutMs, isApplicationUser: false }),
    checkServices(config),
    askCoordinators(addresses, options),
  ])
  const served = await checkServedCertificates(answers, options, Date.now())
  return summarize([
    ...machine,
    ...checkEtcd(etcd),
    ...resources,
    ...workflows,
    ...(await checkOrphans(config, answers, timeoutMs)),
    ...checkNoResources(config, answers),
    ...services,
    ...answers.flatMap((answer) => checkCoordinator(answer, config.cluster)),
    ...served,
    ...checkFleetAnswers(answers, config),
  ])
}

/** Checks a key-value store: its machine, its port and its connection to the coordinators. It changes nothing. */
export async function diagnoseKeyValue(config: KvConfig, { timeoutMs }: DoctorOptions): Promise<DoctorReport> {
  const { data, limits, coordinators, cluster, name, token } = config
  // The participant delays votes once its log is four checkpoints ahead of the data, so the log grows no further.
  const growthBytes = 4 * limits.checkpointBytes + AHEAD_BYTES
  const disk = await checkDisk({ data, growthBytes, checkLatency: checkKeyValueWriteLatency })
  const options = { timeoutMs, tls: config.tls, token }
  const [port, answers] = await Promise.all([
    checkKeyValuePort(config, options),
    askCoordinators(coordinators, options),
  ])
  const served = await checkServedCertificates(answers, options, Date.now())
  return summarize([
    ...disk,
    ...checkTls(config, 'may read and change the data', Date.now()),
    ...port,
    ...checkConnectedToLeader(name, answers),
    ...answers.flatMap((answer) => checkReached(answer, cluster).found),
    ...served,
  ])
}

/** Checks the databases of an application with a deciding database. It changes nothing. */
export async function diagnoseDecidingDatabase(deployment: Deployment): Promise<DoctorReport> {
  const [all, usages] = await Promise.all([deployment.withTenants(), deployment.deciders.usages()])
  const places = await Promise.all([checkDatabases(deployment, all, usages), checkCalledServices(deployment)])
  return summarize([...places.flat(), ...(await checkDecisions(deployment, all.databases, usages))])
}

function summarize(findings: readonly Finding[]): DoctorReport {
  const count = (level: Level): number => findings.filter((finding) => finding.level === level).length
  const counts = { ok: count('ok'), warning: count('warning'), error: count('error') }
  return { ok: counts.error === 0, counts, findings }
}
