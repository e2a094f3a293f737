import type { Concordat } from '../../../../src/exports/concordat.ts'
import type { Application } from '../../application.ts'
import type { Untyped } from '../../stacks/client.ts'

/** Runs `work` with a second Concordat, whose only database has a pool with other options than the application's. */
export async function withConcordat(
  { load, logger, setup, environment }: Application,
  decideIn: Untyped,
  work: (concordat: Concordat) => Promise<unknown>,
): Promise<void> {
  const options = { decideIn, create: true, logger, strict: setup.isStrict, timeoutMs: environment.patienceMs }
  const concordat: Concordat = new (await load('concordat')).Concordat(options)
  await work(concordat).finally(() => concordat.close())
}
