import { type ChildProcess, spawn } from 'node:child_process'
import { onTestFinished } from 'vitest'
import { until } from '../support/waiting.support.ts'

const PROMPT = '--- ready for the next command'
const FAILURE = /^--- exit code (\d+)\n/gm

/** A shell that keeps its directory, its variables and its background jobs between commands, as a reader's terminal does. */
export class Terminal {
  /** What the current or the last commands have printed, on stdout and stderr. */
  output = ''
  readonly #shell: ChildProcess

  constructor(cwd: string, env: NodeJS.ProcessEnv) {
    // Detached, so that the shell and its children form a process group of their own.
    this.#shell = spawn('bash', ['--norc', '--noprofile'], {
      cwd,
      env,
      detached: true,
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
    })
    this.#shell.stdout!.setEncoding('utf8').on('data', (chunk: string) => {
      this.output += chunk
    })
    // The extra pipe closes when this process exits. Then the group kills itself, so an interrupted run leaves no servers.
    this.#shell.stdin!.write('{ read -r <&3; kill -KILL 0; } & disown\n')
    this.#shell.stdin!.write(`exec 2>&1; trap : INT; trap 'echo "--- exit code $?"' ERR\n`)
    onTestFinished(() => this.#signal('SIGKILL'))
  }

  /** Starts the commands without waiting for them. */
  type(commands: string): void {
    this.output = ''
    this.#shell.stdin!.write(`{\n${commands}\n} < /dev/null\necho '${PROMPT}'\n`)
  }

  /** Waits until the commands have ended. `failures` has the exit codes other than 0. */
  async result(): Promise<{ readonly output: string; readonly failures: readonly number[] }> {
    await until('the commands have ended', () => this.hasEnded)
    return {
      output: this.output.replace(PROMPT, '').replaceAll(FAILURE, ''),
      failures: [...this.output.matchAll(FAILURE)].map(([, code]) => Number(code)),
    }
  }

  get hasEnded(): boolean {
    return this.output.includes(PROMPT)
  }

  pressCtrlC(): void {
    this.#signal('SIGINT')
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#shell.exitCode === null && this.#shell.signalCode === null) process.kill(-this.#shell.pid!, signal)
  }
}
