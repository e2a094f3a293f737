import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { promisify } from 'node:util'
import { killChildren } from './child-processes.ts'
import { LocalServerFailedError } from './local-server.ts'
import { type Account, serverAccount } from './server-account.ts'
import { workspace } from './workspace.ts'

/** How long a server may take until it is ready: under a second on an idle machine, far longer on a busy one. */
const READY_MS_MAX = 180_000
/** How long a clean stop may take before SIGKILL. */
const STOP_MS_MAX = 15_000
/** How much of what a server prints is kept for error messages. */
const OUTPUT_CHARS_MAX = 4_000

/** What to run, and how to know that it is ready. */
export interface ServerCommand {
  readonly program: string
  readonly args: readonly string[]
  readonly folder: string
  /** The string on stderr that signals readiness. */
  readonly readyText: string
  readonly stopSignal: 'SIGINT' | 'SIGTERM'
  /** What the watchdog sends when this process is gone. */
  readonly orphanSignal: 'QUIT' | 'KILL'
  /** The user that it runs as. Default: see `serverAccount`. */
  readonly account?: Account
}

/** One running server process. */
export class DatabaseProcess {
  readonly #child: ChildProcess
  readonly #command: ServerCommand
  readonly #ended: Promise<void>
  #output = ''

  private constructor(command: ServerCommand, child: ChildProcess) {
    this.#command = command
    this.#child = child
    const space = workspace()
    this.#ended = new Promise((resolve) => {
      child.once('error', () => resolve())
      child.once('exit', () => {
        if (child.pid !== undefined) space.unguard(child.pid)
        resolve()
      })
    })
    if (child.pid !== undefined) space.guard(child.pid, command.orphanSignal)
  }

  /** Starts the server and waits until it is ready. @throws LocalServerFailedError if it exits or times out */
  static async start(command: ServerCommand): Promise<DatabaseProcess> {
    const child = spawn(command.program, command.args, {
      ...(command.account ?? serverAccount()),
      cwd: command.folder,
      env: serverEnvironment(),
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    const server = new DatabaseProcess(command, child)
    await server.#ready()
    return server
  }

  /** The process id while it runs. */
  get pid(): number | undefined {
    return this.#child.exitCode === null && this.#child.signalCode === null ? this.#child.pid : undefined
  }

  async stop(): Promise<void> {
    if (this.pid === undefined) return
    this.#ref()
    this.#child.kill(this.#command.stopSignal)
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_MS_MAX)
    await this.#ended
    clearTimeout(timer)
  }

  /** Kills the children too: a PostgreSQL backend that is not waiting would go on, and commit, without its postmaster. */
  async kill(): Promise<void> {
    const { pid } = this
    if (pid === undefined) return
    this.#ref()
    this.#child.kill('SIGSTOP')
    killChildren(pid)
    this.#child.kill('SIGKILL')
    await this.#ended
  }

  async #ready(): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    const outcome = await Promise.race([
      this.#waitForOutput(this.#command.readyText).then(() => 'ready' as const),
      this.#ended.then(() => 'ended' as const),
      new Promise<'silent'>((resolve) => {
        timer = setTimeout(() => resolve('silent'), READY_MS_MAX)
      }),
    ])
    clearTimeout(timer)
    if (outcome === 'ready') return this.#unref()
    await this.kill()
    throw new LocalServerFailedError(
      `${this.#command.program} ${outcome === 'ended' ? 'exited' : `timed out after ${READY_MS_MAX} ms`} before it was ready. Its last output:\n${this.#output}`,
    )
  }

  #waitForOutput(text: string): Promise<void> {
    return new Promise((resolve) => {
      this.#child.stderr?.setEncoding('utf8')
      // The listener is never removed: a server whose stderr is not read would block when the pipe is full.
      this.#child.stderr?.on('data', (chunk: string) => {
        // Search before truncating: on a busy machine one chunk can contain the string and much more after it.
        const output = this.#output + chunk
        if (output.includes(text)) resolve()
        this.#output = output.slice(-OUTPUT_CHARS_MAX)
      })
    })
  }

  /** A server alone does not keep this process alive: the watchdog kills it afterwards. */
  #unref(): void {
    this.#child.unref()
    ;(this.#child.stderr as { unref?: () => void } | null)?.unref?.()
  }

  #ref(): void {
    this.#child.ref()
  }
}

/** Runs a set-up program as the servers' user. @throws LocalServerFailedError with its output when it fails */
export async function runOnce(program: string, args: readonly string[], cwd: string, account: Account): Promise<void> {
  try {
    await promisify(execFile)(program, args, { ...account, cwd, env: serverEnvironment() })
  } catch (error) {
    const { stdout = '', stderr = '' } = error as { stdout?: string; stderr?: string }
    const output = `${stdout}\n${stderr}`.slice(-OUTPUT_CHARS_MAX)
    throw new LocalServerFailedError(`${program} failed. Its last output:\n${output}`, { cause: error })
  }
}

/** Servers must not inherit this process's environment (PGPORT, MYSQL_HOME, LD_PRELOAD …). */
function serverEnvironment(): NodeJS.ProcessEnv {
  return { PATH: process.env.PATH ?? '/usr/bin:/bin', LC_ALL: 'C', TZ: 'UTC' }
}
