import { abortedBranches, committedBranch } from './branch-scenarios.ts'
import { type CheckResult, type Must, Verdicts } from './scenario-runner.ts'
import { type ProbeOptions, ServiceProbe } from './service-probe.ts'
import { unauthorizedCalls } from './unauthorized-calls.ts'
import { unknownBranches } from './unknown-branches.ts'

type Story = (probe: ServiceProbe, must: Must) => Promise<void>

/**
 * Sends a service the requests of coordinators, in the right order, repeated and too late, and checks its answers. It
 * decides only branches that it created itself. With `call`, one call stays committed.
 *
 * @example
 * const verdicts = await checkService({ url, name: 'payments', clusterId, credentials: { secret }, timeoutMs: 5_000 })
 */
export async function checkService(options: ProbeOptions): Promise<readonly CheckResult[]> {
  const verdicts = new Verdicts()
  const probe = new ServiceProbe(options)
  try {
    // If this fails, everything else would fail for the same reason.
    if (!(await verdicts.run((must) => answers(probe, must)))) return verdicts.found
    const called: readonly Story[] = options.call === undefined ? [] : [committedBranch, abortedBranches]
    for (const story of [unauthorizedCalls, unknownBranches, ...called])
      await verdicts.run((must) => story(probe, must))
    return verdicts.found
  } finally {
    probe.close()
  }
}

async function answers(probe: ServiceProbe, must: Must): Promise<void> {
  await must(
    'it answers authorized requests, and lists its open branches',
    'Check that it runs, that the URL is right, and that it has the same cluster, name and secret or token.',
    async () => void (await probe.list()),
  )
}
