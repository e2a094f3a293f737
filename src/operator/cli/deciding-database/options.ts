import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Deployment } from '../../direct-databases/index.ts'
import { progressPrinter } from './progress.ts'

/** The flags of the commands that work with a deciding database. */
export interface DecidingFlags {
  readonly decideIn?: readonly string[]
  readonly resources?: readonly string[]
  readonly tenants?: boolean
  readonly table?: string
  readonly witness?: string
  readonly synchronousFailover?: boolean
  readonly timeout: number
  readonly json?: boolean
  readonly quiet?: boolean
}

export const HELP_GROUP = 'With a deciding database, instead of coordinators:'

const NEED_DECIDE_IN = ['resources', 'tenants', 'table', 'witness', 'synchronousFailover', 'trustHistory']
/** Only on the command line: a shell may have the variables of a fleet. */
const EXCLUDE_DECIDE_IN = ['coordinators', 'config', 'database', 'acknowledge', 'approve', 'alone']

/** Adds `--decide-in` and its companions. URLs are checked later, because Commander's errors would repeat their passwords. */
export function addDecidingOptions(command: Command): Command {
  const options = [
    new Option(
      '--decide-in <url>',
      'the deciding database: postgres://…, mysql://… or mongodb://…, with or without NAME=. Repeat it with NAME= for each in a list',
    ).argParser(collect),
    new Option(
      '--resources <name=url>',
      "another database, or a service's http(s) URL with its secret in CONCORDAT_SECRET; repeat it for each, with the application's name",
    ).argParser(collect),
    new Option('--tenants', 'all other databases on the servers of these belong to the application too'),
    new Option('--table <name>', 'the decision table, if it is not concordat_decision'),
    new Option('--witness <name>', 'the table of witness rows, if it is not concordat_witness').argParser(witnessTable),
    new Option('--synchronous-failover', 'the application sets synchronousFailover'),
  ]
  for (const option of options) command.addOption(option.helpGroup(HELP_GROUP))
  return command.hook('preAction', checkCombination)
}

/** The option `witness` of an application may be a boolean. Read as a name, it would hide the rows that prove a commit. */
function witnessTable(text: string): string {
  if (!/^(?:true|false)$/i.test(text)) return text
  throw new InvalidArgumentError('Give the name of a table, or leave the flag out.')
}

function collect(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, text]
}

function checkCombination(command: Command): void {
  const isDeciding = command.getOptionValue('decideIn') !== undefined
  const misplaced = command.options.find((option) => {
    const key = option.attributeName()
    return (
      (isDeciding ? EXCLUDE_DECIDE_IN : NEED_DECIDE_IN).includes(key) && command.getOptionValueSource(key) === 'cli'
    )
  })
  if (misplaced !== undefined)
    command.error(`error: ${misplaced.long} ${isDeciding ? "can't be used with" : 'needs'} --decide-in`)
}

/** Connects to the databases for one command. */
export async function withDeployment<T>(
  flags: DecidingFlags,
  work: (deployment: Deployment) => Promise<T>,
): Promise<T> {
  const { Deployment, readNamedUrls } = await import('../../direct-databases/index.ts')
  const { decideIn = [], resources = [], tenants = false, table, witness, synchronousFailover = false } = flags
  const deployment = await Deployment.open({
    ...{ tenants, table, witness, synchronousFailover },
    urls: readNamedUrls(decideIn, resources),
    waitMs: flags.timeout,
    onProgress: flags.quiet === true ? undefined : progressPrinter(),
  })
  try {
    return await work(deployment)
  } finally {
    await deployment.close()
  }
}
