import { onTestFinished } from 'vitest'
import type { Run } from '../../bench/lib/run.ts'
import { Deployment } from '../../bench/shards/deployment.ts'
import type { Kind } from '../../bench/shards/server.ts'
import { SEED } from '../../lab/support/base/extent.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { program } from '../support/program.support.ts'

/** Servers for a small version of a benchmark's scenario. They and all replicas stop with the test that runs now. */
export function testDeployment(...kinds: readonly Kind[]): Promise<Deployment> {
  // Throws if the build is older than its sources.
  program()
  const sizes = { seconds: 0, transactions: 0, kills: 0, tenants: 0, replicas: 0, warmUp: 0, callers: 0 }
  const defer: Run['defer'] = (stop) => onTestFinished(async () => void (await stop()))
  const run = { ...sizes, only: undefined, node: undefined, profile: undefined, directory: testFolder(), defer }
  return Deployment.start(run, kinds, { seed: SEED })
}
