// The process in which applications run, one round at a time. See `Lane`.
import { inspect } from 'node:util'
import type { Environment } from './application.ts'
import type { Violation } from './oracle.ts'
import type { Round } from './program.ts'
import { runRound } from './round.ts'

const uncaught: Violation[] = []

process.on('uncaughtException', (error, origin) =>
  uncaught.push({ check: 'crash', what: `${origin}: ${inspect(error)}` }),
)
process.on('disconnect', () => process.exit())
process.on('message', ({ round, environment }: { round: Round; environment: Environment }) => {
  runRound(round, environment).then(
    (result) => process.send!({ ...result, violations: [...uncaught.splice(0), ...result.violations] }),
    (error: unknown) => process.stderr.write(inspect(error), () => process.exit(1)),
  )
})
