import { listSome } from '../../../base/index.ts'
import { printLine, red } from '../../../base/terminal.ts'
import type { DeploymentAnswer, DeploymentBranch } from '../../direct-databases/index.ts'
import { ExitCode } from '../exit-code.ts'
import { report } from '../output.ts'
import { type Legend, printBranchesAndResources } from '../settle/in-doubt-output.ts'
import { type DecidingFlags, withDeployment } from './options.ts'

const BY_ANY_PROCESS = 'Any running application process does this within seconds; so does: concordat settle TXID'
const BY_HAND = 'See "Operating" in docs/guides/deciding-database.md'

/** What the tables say about a prepared branch, and what follows. */
const MEANING: Readonly<Record<DeploymentBranch['verdict'], string>> = {
  committed: `It has a commit row, so the branch will be committed. ${BY_ANY_PROCESS}`,
  stray: `Its transaction has committed without it, because its call was repeated or failed. So the branch will be rolled back. ${BY_ANY_PROCESS}`,
  aborted: `It has an abort row, so the branch will be rolled back. ${BY_ANY_PROCESS}`,
  forgotten: `Its commit row may have been deleted as old, and a restore may have brought the branch back. It waits for an operator. ${BY_HAND}`,
  undecided: `It has no row yet. Unless its application is still committing it, the branch will be rolled back. ${BY_ANY_PROCESS}`,
  foreign: `It was not begun against these tables, or is older than their rows. Check --decide-in and --table: it may belong to another application. If the tables were restored or recreated, it waits for an operator. ${BY_HAND}`,
  otherHistory: `The deciding database has failed over or was restored since it began, and may have lost its commit row. It waits for an operator. ${BY_HAND}`,
  deciderNotGiven: `Its gid names a deciding database that was not given, and only that one knows its outcome. Unless it belongs to another application, add --decide-in NAME=URL, with the application's name for that database.`,
  unavailable: 'The decision tables could not be read. The branch keeps its locks until they can.',
}

const LEGEND: Legend<DeploymentBranch> = {
  unlisted: 'BLOCKS ?: a service does not tell that. Its owner can see it with: concordat in-doubt --database URL',
  decisionOf: ({ gid, verdict, decider }) =>
    decider === undefined || gid.startsWith('cdt_decide-in') ? verdict : `${verdict} (${decider})`,
  printMeanings(branches) {
    for (const [verdict, meaning] of Object.entries(MEANING)) {
      const found = branches.filter((each) => each.verdict === verdict)
      const line = `${verdict}: ${meaning}`
      if (found.length > 0) printLine(found.some(({ guarded }) => guarded) ? red(line) : line)
    }
  },
}

/** `in-doubt --decide-in`. It changes nothing. */
export function listInDoubt(flags: DecidingFlags, limit: number): Promise<void> {
  return withDeployment(flags, async (deployment) => {
    const answer = await deployment.list(limit)
    report(flags, answer, printAnswer)
    if (answer.tablesError !== undefined || unreadIn(answer).length > 0) process.exitCode = ExitCode.failed
  })
}

/** @param nothing the message to print if there is no branch */
export function printAnswer(answer: DeploymentAnswer, nothing?: string): void {
  const { notGiven, omitsTenants, tablesError } = answer
  printBranchesAndResources({ ...answer, resources: answer.resources.map(withSize) }, nothing, LEGEND)
  if (tablesError !== undefined) for (const line of tablesError.trimEnd().split('\n')) printLine(red(line))
  if (notGiven.length > 0)
    printLine(
      red(`Applications also use ${listSome(notGiven)}, where more branches may be. Add each as --resources NAME=URL.`),
    )
  if (omitsTenants) printLine(red('Applications also use tenants, where more branches may be. Add --tenants.'))
}

/** A large server has one row. */
function withSize(resource: DeploymentAnswer['resources'][number]): DeploymentAnswer['resources'][number] {
  const { name, databases } = resource
  if (databases === undefined) return resource
  return { ...resource, name: `${name} (${databases.tenants ? 'all' : databases.named} databases)` }
}

/** The names of the databases and services that could not be read. */
export function unreadIn({ resources }: DeploymentAnswer): readonly string[] {
  return resources.filter(({ error }) => error !== undefined).map(({ name }) => name)
}
