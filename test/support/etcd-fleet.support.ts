import { onTestFinished } from 'vitest'
import { LocalEtcd, type LocalEtcdOptions } from '../../src/demo/local-databases/index.ts'
import type { DoctorReport, Finding } from '../../src/operator/doctor/index.ts'
import { Fleet, type FleetOptions } from './fleet.support.ts'
import { concordat } from './program.support.ts'

/** What `concordat doctor` finds about etcd, with the configuration of the fleet's first coordinator. */
export async function etcdFindings(fleet: Fleet): Promise<readonly Finding[]> {
  const { stdout } = await concordat(['doctor', '--config', fleet.configOf(1), '--json', '--timeout', '20000'])
  return (JSON.parse(stdout) as DoctorReport).findings.filter(({ subject }) => subject === 'etcd')
}

/** Three coordinators that keep their log in an etcd of this test's own. */
export async function startOnEtcd(
  etcdOptions: LocalEtcdOptions = { members: 3 },
  options: FleetOptions = {},
): Promise<{ readonly etcd: LocalEtcd; readonly fleet: Fleet }> {
  const etcd = await LocalEtcd.start(etcdOptions)
  onTestFinished(() => etcd.stop())
  const { config, ...more } = options
  const fleet = await Fleet.start({
    config: { log: { kind: 'etcd', endpoints: [...etcd.endpoints] }, ...config },
    ...more,
  })
  return { etcd, fleet }
}
