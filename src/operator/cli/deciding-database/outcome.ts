import { printLine } from '../../../base/terminal.ts'
import type { Knowledge } from '../../../protocol/index.ts'
import type { OperatorVerdict } from '../../direct-databases/index.ts'
import { ExitCode } from '../exit-code.ts'
import type { Target } from '../flag-values.ts'
import { report } from '../output.ts'
import { type DecidingFlags, withDeployment } from './options.ts'

/** An outcome in the words of a fleet, and its explanation. */
type Answer = readonly [kind: Knowledge['kind'], why?: string]

const ANSWERS: Readonly<Record<OperatorVerdict, Answer>> = {
  committed: ['committed'],
  stray: ['aborted', 'That is the outcome of this branch, a stray. The transaction has committed without it'],
  aborted: ['aborted'],
  forgotten: ['forgotten', 'It ended long ago, either aborted or committed on every branch'],
  undecided: [
    'unknown',
    'It has no row: it is running, was rolled back, or wrote to a single database. If it wrote to several, --settle aborts it for good, unless it is committing',
  ],
  foreign: ['unknown', 'It was not begun against these decision tables, or is very old'],
  deciderNotGiven: ['unknown', 'Its gid names another deciding database. Add each one as --decide-in NAME=URL'],
  otherHistory: [
    'unknown',
    'It has no commit row, but the deciding database has failed over or was restored since it began',
  ],
}

const COMMITTING: Answer = ['preparing', 'Its application is still committing it, or has stalled']
const NOT_LOCATED: Answer = [
  'unknown',
  'These deciding databases have no row for it, and no prepared branch names the one that decides it, so no abort can be presumed. It is running, was rolled back, wrote to a single database, ended long ago, or was decided in another database',
]

/** `outcome --decide-in`. Without `settle` it changes nothing. */
export function showOutcome(flags: DecidingFlags, { txid, cluster, branch }: Target, settle: boolean): Promise<void> {
  return withDeployment(flags, async (deployment) => {
    const question = settle ? 'inquire' : 'peek'
    const { verdict, decider, isLocated } = await deployment.outcome(
      question,
      txid,
      deployment.ownCluster(cluster),
      branch,
    )
    const [kind, why] = !isLocated ? NOT_LOCATED : settle && verdict === 'undecided' ? COMMITTING : ANSWERS[verdict]
    report(flags, { txid, kind, verdict, decider }, () =>
      printLine(`${txid}: ${kind}${why === undefined ? '' : `. ${why}`}`),
    )
    if (kind === 'unknown') process.exitCode = ExitCode.failed
  })
}
