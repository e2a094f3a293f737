/** ORMs put many frames between their caller and a driver. */
const FRAMES_MAX = 40

/** How many calls are recorded before it turns out that none of their places was needed. */
const RECORDED_MAX = 1_000
let toRecord = RECORDED_MAX

/** The code that is at work now, and what awaits it. Costs about 10 µs, without its text, which is only made when it is read. */
export function callSite(): Error {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = FRAMES_MAX
  const site = new Error('made here')
  Error.stackTraceLimit = stackTraceLimit
  return site
}

/**
 * The place of a call that usually goes well. For each statement of a busy application, that would cost more than the rest
 * of its way. So a process records its first calls, and the next ones whenever a place was needed.
 *
 * @returns undefined when it was not recorded; pass it to `neededSite` when something goes wrong
 */
export function usualSite(): Error | undefined {
  if (toRecord === 0) return undefined
  toRecord -= 1
  return callSite()
}

/** Tells that the place of a call was needed, so that the next calls are recorded. @returns the place, if it was recorded */
export function neededSite(site: Error | undefined): Error | undefined {
  toRecord = RECORDED_MAX
  return site
}

/**
 * Makes the stack of a database's error lead to the call that failed. A driver makes its errors when the server's answer
 * arrives, so their stacks begin at a socket.
 *
 * @param site left out: what awaits this call. So a statement that succeeds costs nothing.
 */
export function leadToCall(error: unknown, site: Error = callSite()): void {
  if (!(error instanceof Error) || typeof error.stack !== 'string') return
  const frames = framesOf(site.stack)
  if (frames !== '')
    Reflect.set(error, 'stack', error.stack.slice(0, -framesOf(error.stack).length || undefined) + frames)
}

/** Everything behind the message, which may have several lines. */
function framesOf(stack = ''): string {
  return /(?:\n {4}at [^\n]*)+$/.exec(stack)?.[0] ?? ''
}

/**
 * The folder of this package's code, as stacks name it: `src`, `dist`, or `bin/parts` with its built parts. Undefined in a bundle that an
 * application made.
 */
const OWN = ownFolder(new Error().stack)

/** Exported for its test. @param stack of code in this file */
export function ownFolder(stack = ''): string | undefined {
  const file = /(\S*[\\/])(?:databases[\\/]sql[\\/]call-sites\.\w+|(?<=bin[\\/]parts[\\/])[^\\/\s]+):/
  return file.exec(stack.replaceAll('(', ' '))?.[1]
}

/** The application's line in an error's stack, as `file:line:column`: the first one outside of Node and packages. */
export function placeOf(error: Error): string | undefined {
  for (const frame of error.stack?.split('\n') ?? []) {
    const place = /(?:^|[\s(])((?:file:\/\/)?[^\s()]+:\d+:\d+)\)?$/.exec(frame)?.[1]
    if (place === undefined || /^node:|[\\/]node_modules[\\/]/.test(place)) continue
    if (OWN === undefined || !place.startsWith(OWN)) return place.replace(/^file:\/\//, '')
  }
  return undefined
}

/** The same in brackets to append to a message, or an empty text. */
export function atPlace(error: Error | undefined): string {
  const place = error && placeOf(error)
  return place === undefined ? '' : ` (${place})`
}
