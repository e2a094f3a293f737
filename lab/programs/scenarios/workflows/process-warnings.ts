import { setImmediate as nextTurn } from 'node:timers/promises'

// Concordat emits many warnings only once, so they are kept for the life of the process, which runs only one build.
const messages = new Set<string>()
process.on('warning', ({ name, message }) => name === 'ConcordatWarning' && messages.add(message))

/** Whether Concordat has ever emitted a process warning that contains `text`. */
export async function hasWarnedOf(text: string): Promise<boolean> {
  await nextTurn()
  return [...messages].some((message) => message.includes(text))
}
