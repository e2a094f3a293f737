import { hostname, userInfo } from 'node:os'
import { askTerminal, isAtTerminal } from './ask-terminal.ts'
import { ReasonMissingError } from './override-options.ts'

/** Who gives an order and why, as the flags say it. */
export interface OperatorFlags {
  readonly reason?: string
  readonly by?: string
}

/**
 * The reason of an order; asks for it at a terminal.
 *
 * @param place where it is stored, such as `in the replicated log`
 * @throws ReasonMissingError, NotConfirmedError
 */
export async function reasonOf({ reason }: OperatorFlags, what: string, place: string): Promise<string> {
  const typed = (reason ?? (isAtTerminal() ? await askTerminal(`Reason to ${what}: `) : '')).trim()
  if (typed !== '') return typed
  throw new ReasonMissingError(`this needs a reason, which is stored ${place}. Add --reason "…"`)
}

/** The operator's name: by default this user at this machine. */
export function whoIs({ by }: OperatorFlags): string {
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
