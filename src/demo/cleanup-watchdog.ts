import { type ChildProcess, spawn } from 'node:child_process'
import { SHOW_MAIN_SCREEN } from './view.ts'

/**
 * A shell that outlives this process. Only this process holds the other end of its stdin, so if the input ends without
 * a line, this process was killed. During the first removal, coordinators may still be closing their logs; so there is
 * a second one.
 */
const SCRIPT = `
read -r word && exit 0
printf '%b' "$2"
sleep 1; rm -rf "$1"; sleep 6; rm -rf "$1"
`

/** Cleans up after a demo that was killed with SIGKILL: removes the directory and restores the terminal. */
export class CleanupWatchdog {
  readonly #shell: ChildProcess

  /** `live`: the demo shows its live view on the terminal. */
  constructor(directory: string, live: boolean) {
    // Detached, because Ctrl-C reaches the whole process group and this shell must survive it.
    this.#shell = spawn('/bin/sh', ['-c', SCRIPT, 'concordat-caretaker', directory, live ? SHOW_MAIN_SCREEN : ''], {
      detached: true,
      stdio: ['pipe', live ? 'inherit' : 'ignore', 'ignore'],
    })
    this.#shell.on('error', () => {})
    this.#shell.stdin?.on('error', () => {})
    this.#shell.unref()
  }

  /** The directory is removed, so nothing is left to do. */
  dismiss(): void {
    this.#shell.stdin?.end('done\n')
  }
}
