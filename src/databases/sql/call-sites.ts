/** ORMs put many frames between their caller and a driver. */
const FRAMES_MAX = 40

/** Recording stops after this many calls whose call sites were not needed. */
const RECORDED_MAX = 1_000
let toRecord = RECORDED_MAX

/** Captures the current stack, including async callers. Costs about 10 µs; the string is built only when it is read. */
export function callSite(): Error {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = FRAMES_MAX
  const site = new Error('made here')
  Error.stackTraceLimit = stackTraceLimit
  return site
}

/**
 * The call site of a call that usually succeeds. In a busy application, capturing one per statement would cost more
 * than the rest of the statement's path. So a process records only its first calls, and resumes whenever a call site
 * was needed.
 *
 * @returns undefined when it was not recorded; pass the result to `neededSite` on failure
 */
export function usualSite(): Error | undefined {
  if (toRecord === 0) return undefined
  toRecord -= 1
  return callSite()
}

/** Resumes recording, because a call site was needed. @returns the call site, if it was recorded */
export function neededSite(site: Error | undefined): Error | undefined {
  toRecord = RECORDED_MAX
  return site
}

/**
 * Points the stack of a database error at the call that failed. A driver creates its errors when the server's response
 * arrives, so their stacks begin at a socket.
 *
 * @param site default: the async callers of this function, so a statement that succeeds costs nothing
 */
export function attachCallSite(error: unknown, site: Error = callSite()): void {
  if (!(error instanceof Error) || typeof error.stack !== 'string') return
  const frames = framesOf(site.stack)
  if (frames !== '')
    Reflect.set(error, 'stack', error.stack.slice(0, -framesOf(error.stack).length || undefined) + frames)
}

/** Everything after the message, which may have several lines. */
function framesOf(stack = ''): string {
  return /(?:\n {4}at [^\n]*)+$/.exec(stack)?.[0] ?? ''
}

/**
 * The folder of this package's code, as stacks name it: `src`, `dist`, or `bin/parts` with its built parts. Undefined
 * in a bundle that an application made.
 */
const OWN = ownFolder(new Error().stack)

/** Exported for its test. @param stack of code in this file */
export function ownFolder(stack = ''): string | undefined {
  const file = /(\S*[\\/])(?:databases[\\/]sql[\\/]call-sites\.\w+|(?<=bin[\\/]parts[\\/])[^\\/\s]+):/
  return file.exec(stack.replaceAll('(', ' '))?.[1]
}

/** The application's line in an error's stack, as `file:line:column`: the first one outside of Node and packages. */
function locationOf(error: Error): string | undefined {
  for (const frame of error.stack?.split('\n') ?? []) {
    const location = /(?:^|[\s(])((?:file:\/\/)?[^\s()]+:\d+:\d+)\)?$/.exec(frame)?.[1]
    if (location === undefined || /^node:|[\\/]node_modules[\\/]/.test(location)) continue
    if (OWN === undefined || !location.startsWith(OWN)) return location.replace(/^file:\/\//, '')
  }
  return undefined
}

/** That line in parentheses, to append to a message, or an empty string. */
export function atPlace(error: Error | undefined): string {
  const location = error && locationOf(error)
  return location === undefined ? '' : ` (${location})`
}
