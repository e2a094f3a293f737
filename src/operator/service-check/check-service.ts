import { systemClock } from '../../base/index.ts'
import { abortedBranches, committedBranch, unknownBranches } from './branch-scenarios.ts'
import { type CheckResult, type CheckRule, ScenarioRunner } from './scenario-runner.ts'
import { type ProbeOptions, ServiceProbe } from './service-probe.ts'

type Scenario = (probe: ServiceProbe, must: CheckRule) => Promise<void>

/**
 * Sends a service the requests of coordinators, in the right order, repeated and too late, and checks its answers. It
 * decides only branches that it created itself. With `call`, one call stays committed.
 *
 * @example const results = await checkService({ url, name: 'payments', clusterId, credentials: { secret }, timeoutMs:
 * 5_000 })
 */
export async function checkService(options: ProbeOptions): Promise<readonly CheckResult[]> {
  const runner = new ScenarioRunner()
  using probe = new ServiceProbe(options)
  // If this fails, everything else would fail for the same reason.
  if (!(await runner.run((must) => answers(probe, must)))) return runner.found
  const called: readonly Scenario[] = options.call === undefined ? [] : [committedBranch, abortedBranches]
  for (const scenario of [unauthorizedCalls, unknownBranches, ...called])
    await runner.run((must) => scenario(probe, must))
  return runner.found
}

async function answers(probe: ServiceProbe, must: CheckRule): Promise<void> {
  await must(
    'it answers authorized requests, and lists its open branches',
    'Check that it runs, that the URL is right, and that it has the same cluster, name and secret or token.',
    async () => void (await probe.list()),
  )
}

const CREDENTIALS_ADVICE =
  'Check the credentials before anything else, and answer 401 if they are wrong. How requests are signed: docs/guides/services.md.'
/** Twice the allowed age of a signature. */
const CLOCK_OFFSET_MS = 600_000

/**
 * Sends requests with missing or wrong credentials, and for another participant. Each request is about a new branch.
 */
export async function unauthorizedCalls(probe: ServiceProbe, must: CheckRule): Promise<void> {
  const { credentials, name } = probe.options
  if (credentials !== 'none') {
    const other = 'secret' in credentials ? { secret: 'not the secret of it' } : { token: 'not the token of it' }
    await must('it refuses a request without credentials', CREDENTIALS_ADVICE, () =>
      assertRefused(probe.prepareAs({ credentials: 'none' })),
    )
    await must('it refuses a request with wrong credentials', CREDENTIALS_ADVICE, () =>
      assertRefused(probe.prepareAs({ credentials: other })),
    )
    if ('secret' in credentials)
      await must('it refuses a signature that is ten minutes old', CREDENTIALS_ADVICE, () =>
        assertRefused(probe.prepareAs({ clock: { ...systemClock, wallMs: () => Date.now() - CLOCK_OFFSET_MS } })),
      )
  }
  await must(
    'it refuses a request for a service with another name',
    'Compare `participant` and `cluster` with your own, and answer 409 if they differ: a wrong URL must not decide your branches.',
    () => assertRefused(probe.prepareAs({ name: name === 'another' ? 'other' : 'another' })),
  )
}

async function assertRefused(question: Promise<void>): Promise<void> {
  try {
    await question
  } catch {
    return
  }
  throw new Error('it answered with a vote')
}
