import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { until } from './until.ts'

/** How to run a process. */
export interface ProcessPlan {
  /** The name in messages, such as `coordinator 2`. */
  readonly name: string
  /** Node's arguments: its flags, the program, and the program's own. */
  readonly args: readonly string[]
  /** The whole environment. Default: this process's. */
  readonly env?: NodeJS.ProcessEnv | undefined
  /** The file for its stdout and stderr. Without it, its stderr is that of this process. */
  readonly logFile?: string
  /** A readiness check: resolves if the process is serving. */
  readonly ask?: () => Promise<unknown>
  /** Receives what the program passes to `process.send`. */
  onMessage?(message: unknown): void
  /** Called with the last lines of the log when the process ends although this one sent it no signal. */
  readonly onUnexpectedEnd?: ((line: string) => void) | undefined
}

/** How a process ended. */
export interface ProcessEnd {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

/** How long a process may take to stop, in ms. */
const STOP_MS_MAX = 3_000

/** A Node program that runs in a process of its own, and can be killed and started again. */
export class ServerProcess {
  readonly name: string
  readonly #plan: ProcessPlan
  #child: ChildProcess | undefined
  #pid: number | undefined
  #end: ProcessEnd = { code: null, signal: null }
  #isStopped = false

  /** Does not start it. */
  constructor(plan: ProcessPlan) {
    this.name = plan.name
    this.#plan = plan
  }

  get isRunning(): boolean {
    return this.#child !== undefined
  }

  /** The process id of the latest start. */
  get pid(): number | undefined {
    return this.#pid
  }

  /** Waits until it is running and passes the plan's readiness check, if there is one. */
  async answering(): Promise<void> {
    const answers = async (): Promise<boolean> => {
      await this.#plan.ask?.()
      return this.isRunning
    }
    await until(`${this.name} answers`, () => answers().catch(() => false))
  }

  get log(): string {
    const { logFile } = this.#plan
    return logFile === undefined ? '' : readFileSync(logFile, 'utf8')
  }

  /**
   * Does nothing when the process runs, or was stopped permanently.
   *
   * @param through a wrapper command, to which the command line is appended
   */
  start(through: readonly string[] = []): void {
    if (this.isRunning || this.#isStopped) return
    const { args, env = process.env, logFile } = this.#plan
    const [command = '', ...rest] = [...through, process.execPath, ...args]
    const log = logFile === undefined ? undefined : openSync(logFile, 'a')
    const child = spawn(command, rest, {
      // The process ends when this channel closes, even if this process is killed with SIGKILL.
      stdio: ['ignore', log ?? 'ignore', log ?? 'inherit', 'ipc'],
      env,
      // Ctrl-C must reach only this process, which stops the others in order.
      detached: true,
    })
    if (log !== undefined) closeSync(log)
    this.#child = child
    this.#pid = child.pid
    child.on('error', () => {})
    child.on('message', (message) => this.#plan.onMessage?.(message))
    child.on('exit', (code, signal) => {
      this.#child = undefined
      this.#end = { code, signal }
      if (signal !== 'SIGKILL' && !this.#isStopped) this.#reportUnexpectedEnd(signal ?? `exit code ${code}`)
    })
  }

  /** A message to a process that was just killed is lost. */
  send(message: object): void {
    if (this.#child?.connected === true) this.#child.send(message, () => {})
  }

  /** Resolves at its next message, or at its end. */
  async heard(): Promise<void> {
    if (this.#child !== undefined) await Promise.race([once(this.#child, 'message'), this.ended()])
  }

  /** Sends SIGKILL: no handler runs, nothing is flushed. Resolves when the process has ended. */
  async kill(): Promise<void> {
    await this.end('SIGKILL')
  }

  /** Sends a signal that ends the process. */
  end(signal: NodeJS.Signals): Promise<ProcessEnd> {
    const ended = this.ended()
    this.#child?.kill(signal)
    return ended
  }

  /** Resolves when the process does not run, with how its latest run ended. */
  async ended(): Promise<ProcessEnd> {
    if (this.#child !== undefined) await once(this.#child, 'exit')
    return this.#end
  }

  /** Pauses or resumes the process. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child?.kill(signal)
  }

  /** Stops the process permanently with SIGTERM, and kills it if it does not end in time. */
  async stop(): Promise<void> {
    this.#isStopped = true
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), STOP_MS_MAX)
    await this.end('SIGTERM')
    clearTimeout(timer)
  }

  /** Asks the program to end with a message of its own, and kills it after `graceMs`. */
  async stopBy(message: object, graceMs: number): Promise<void> {
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), graceMs)
    this.send(message)
    await this.ended()
    clearTimeout(timer)
  }

  #reportUnexpectedEnd(how: string): void {
    const lines = this.log.trimEnd().split('\n').slice(-3).join('\n')
    this.#plan.onUnexpectedEnd?.(`${this.name} stopped unexpectedly (${how}). Its last lines:\n${lines}`)
  }
}
