import { printStderr } from '../../../base/terminal.ts'

const EVERY_MS = 1_000

/** Prints whole lines to stderr, which suit a terminal and a log alike: the beginning of each task, and then one a second. */
export function progressPrinter(): (task: string, done: number, total: number) => void {
  let printedMs = 0
  return (task, done, total) => {
    if (done > 0 && performance.now() - printedMs < EVERY_MS) return
    printedMs = performance.now()
    printStderr(`${task}: ${done} of ${total} databases`)
  }
}
