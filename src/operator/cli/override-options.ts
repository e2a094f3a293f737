import { hostname, userInfo } from 'node:os'
import { type Command, Option } from 'commander'
import { ConcordatError } from '../../base/index.ts'
import { printStderr, red } from '../../base/terminal.ts'
import { askTerminal, isAtTerminal } from './confirmation.ts'

/** The flags of commands whose safeguards can be skipped. */
export interface ForceFlags {
  readonly force?: boolean
  readonly reason?: string
  readonly alone?: boolean
}

/** An override that is recorded in the replicated log was given without a reason. */
export class ReasonMissingError extends ConcordatError {
  readonly code = 'REASON_MISSING'
}

/** Adds `--force` and `--reason`. */
export function addForceOptions(command: Command): Command {
  return command
    .option('--force', 'skip the safeguards; needs --reason')
    .option('--reason <text>', 'why it is forced; stored in the replicated log')
    .addOption(aloneOption())
}

/** `--alone`, for overrides that need a second operator's approval. */
export function aloneOption(): Option {
  return new Option(
    '--alone',
    'no second operator is available (access.approvals): run the command with --tls-cert and --tls-key of a coordinator',
  )
}

export function aloneOf({ alone }: Pick<ForceFlags, 'alone'>): { readonly alone?: true } {
  return alone === true ? { alone } : {}
}

/** The reason for `--force`; prompts for it on a terminal. @throws ReasonMissingError, NotConfirmedError */
export async function forceOf({ force, reason }: ForceFlags): Promise<{ readonly reason: string } | undefined> {
  if (force !== true) {
    if (reason === undefined) return undefined
    throw new ReasonMissingError('--reason is only used with --force. Add --force, or remove --reason')
  }
  const typed = (reason ?? (await askReason())).trim()
  if (typed === '') throw new ReasonMissingError('--force needs a reason. Add --reason "…"')
  return { reason: typed }
}

async function askReason(): Promise<string> {
  if (!isAtTerminal()) return ''
  printStderr(red('--force skips the checks that protect the fleet from losing its majority.'))
  return await askTerminal('Reason: ')
}

/** The flags that identify the author of an override and its reason. */
export interface OperatorFlags {
  readonly reason?: string
  readonly by?: string
}

/**
 * The reason for an override; prompts for it on a terminal.
 *
 * @param storedIn where it is stored, such as `in the replicated log`
 * @throws ReasonMissingError, NotConfirmedError
 */
export async function overrideReason({ reason }: OperatorFlags, what: string, storedIn: string): Promise<string> {
  const typed = (reason ?? (isAtTerminal() ? await askTerminal(`Reason to ${what}: `) : '')).trim()
  if (typed !== '') return typed
  throw new ReasonMissingError(`this needs a reason, which is stored ${storedIn}. Add --reason "…"`)
}

/** The operator's name: by default `user@hostname`. */
export function operatorName({ by }: OperatorFlags): string {
  if (by !== undefined && by.trim() !== '') return by.trim()
  return `${userName()}@${hostname()}`
}

/** Falls back to the uid, because a container's user may have no name. */
function userName(): string {
  try {
    return userInfo().username
  } catch {
    return `uid ${process.getuid?.() ?? '?'}`
  }
}
