import { SECRET } from '../../lab/support/joined-call.ts'
import { openEmbedded } from '../../src/client/embedded.ts'
import { Concordat } from '../../src/client/index.ts'

/** An embedded coordinator that commits in databases which it does not know, for tests that wrap their pools later and never crash. */
export async function embeddedForAnyDatabase(options: Parameters<typeof openEmbedded>[0]): Promise<Concordat> {
  const { configuredDatabases: _, ...coordinators } = await openEmbedded(options)
  return Concordat.over(coordinators, { secret: SECRET })
}
