/**
 * The folder of this package's code, as stacks name it: `src`, `dist`, or `bin/parts` with its built parts. Undefined in a bundle that an
 * application made.
 */
const OWN = ownFolder(new Error().stack)

/** Exported for its test. @param stack of code in this file */
export function ownFolder(stack = ''): string | undefined {
  const file = /(\S*[\\/])(?:databases[\\/]sql[\\/]ambient[\\/]place\.\w+|(?<=bin[\\/]parts[\\/])[^\\/\s]+):/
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
