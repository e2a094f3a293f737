import { printLine } from '../../../base/terminal.ts'
import type { Verdict } from '../../../client/index.ts'
import type { Knowledge } from '../../../protocol/index.ts'
import { ExitCode } from '../exit-code.ts'
import type { Target } from '../flag-values.ts'
import { report } from '../output.ts'
import { type DecidingFlags, withDeployment } from './options.ts'

/** An outcome in the words of a fleet, and its explanation. */
type Answer = readonly [kind: Knowledge['kind'], why?: string]

const ANSWERS: Readonly<Record<Verdict, Answer>> = {
  committed: ['committed'],
  aborted: ['aborted'],
  forgotten: ['forgotten', 'It ended long ago, either aborted or committed on every branch'],
  undecided: [
    'unknown',
    'It has no row: it is running, was rolled back, or wrote to a single database. If it wrote to several, --settle aborts it for good, unless it is committing',
  ],
  foreign: ['unknown', 'It was not begun against these decision tables, or is very old'],
  otherHistory: [
    'unknown',
    'It has no commit row, but the deciding database has failed over or was restored since it began',
  ],
}

const COMMITTING: Answer = ['preparing', 'Its application is still committing it, or has stalled']

/** `outcome --decide-in`. Without `settle` it changes nothing. */
export function showOutcome(flags: DecidingFlags, { txid, cluster }: Target, settle: boolean): Promise<void> {
  return withDeployment(flags, async (deployment) => {
    deployment.assertOwn(cluster)
    const { decisions } = deployment
    const verdict = await (settle ? decisions.inquire(txid) : decisions.peek(txid))
    const [kind, why] = settle && verdict === 'undecided' ? COMMITTING : ANSWERS[verdict]
    report(flags, { txid, kind, verdict }, () => printLine(`${txid}: ${kind}${why === undefined ? '' : `. ${why}`}`))
    if (kind === 'unknown') process.exitCode = ExitCode.failed
  })
}
