import { systemClock } from '../../base/index.ts'
import { abortedBranches, committedBranch, unknownBranches } from './branch-scenarios.ts'
import { type CheckResult, type Must, Verdicts } from './scenario-runner.ts'
import { type ProbeOptions, ServiceProbe } from './service-probe.ts'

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

const REFUSE =
  'Check the credentials before anything else, and answer 401 if they are wrong. How requests are signed: docs/services.md.'
/** Twice the allowed age of a signature. */
const OFF_MS = 600_000

/**
 * Sends requests with missing or wrong credentials, and for another participant. Each request is about a new branch.
 */
export async function unauthorizedCalls(probe: ServiceProbe, must: Must): Promise<void> {
  const { credentials, name } = probe.options
  if (credentials !== 'none') {
    const other = 'secret' in credentials ? { secret: 'not the secret of it' } : { token: 'not the token of it' }
    await must('it refuses a request without credentials', REFUSE, () =>
      isRefused(probe.prepareAs({ credentials: 'none' })),
    )
    await must('it refuses a request with wrong credentials', REFUSE, () =>
      isRefused(probe.prepareAs({ credentials: other })),
    )
    if ('secret' in credentials)
      await must('it refuses a signature that is ten minutes old', REFUSE, () =>
        isRefused(probe.prepareAs({ clock: { ...systemClock, wallMs: () => Date.now() - OFF_MS } })),
      )
  }
  await must(
    'it refuses a request for a service with another name',
    'Compare `participant` and `cluster` with your own, and answer 409 if they differ: a wrong URL must not decide your branches.',
    () => isRefused(probe.prepareAs({ name: name === 'another' ? 'other' : 'another' })),
  )
}

async function isRefused(question: Promise<void>): Promise<void> {
  try {
    await question
  } catch {
    return
  }
  throw new Error('it answered with a vote')
}
