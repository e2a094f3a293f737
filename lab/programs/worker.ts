// The process in which applications run, one round at a time. See `Lane`.
import { flushCompileCache } from 'node:module'
import { inspect } from 'node:util'
import type { Environment } from './application.ts'
import type { AnyRound } from './families.ts'
import type { Violation } from './oracle.ts'
import type { Round } from './program.ts'
import type { RoundResult } from './round.ts'
import type { ServiceRound } from './services/program.ts'

const uncaught: Violation[] = []

/** Loads only the family that the round needs. */
async function runRound(round: AnyRound, environment: Environment): Promise<RoundResult> {
  return 'framework' in round.setup.cell
    ? (await import('./services/round.ts')).runServiceRound(round as ServiceRound, environment)
    : (await import('./round.ts')).runRound(round as Round, environment)
}

process.on('uncaughtException', (error, origin) =>
  uncaught.push({ check: 'crash', what: `${origin}: ${inspect(error)}` }),
)
process.on('disconnect', () => process.exit())
process.on('message', ({ round, environment }: { round: AnyRound; environment: Environment }) => {
  runRound(round, environment).then(
    (result) => {
      // The lane kills this process, so Node would never write its cache.
      flushCompileCache()
      process.send!({ ...result, violations: [...uncaught.splice(0), ...result.violations] })
    },
    (error: unknown) => process.stderr.write(inspect(error), () => process.exit(1)),
  )
})
