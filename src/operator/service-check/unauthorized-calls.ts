import { systemClock } from '../../base/index.ts'
import type { Must } from './scenario-runner.ts'
import type { ServiceProbe } from './service-probe.ts'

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
