import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, cpSync, mkdirSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { programOf } from '../../scripts/lib/needs.ts'
import { ARM64, WINE } from '../../scripts/lib/platforms.ts'
import { enterWorkspace, leaveWorkspace, workspace } from '../../src/demo/local-databases/workspace.ts'
import { program, root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

type Environment = Readonly<Record<string, string>>

/** Runs the Node.js of another platform. */
interface Emulator {
  readonly command: readonly string[]
  readonly env: Environment
  stop?(): Promise<void>
}

export interface Platform {
  readonly name: string
  readonly tags: string[]
  /** Its `process.platform` and `process.arch`. */
  readonly id: string
  /** How a process ends that sends itself SIGKILL. */
  readonly killed: number | NodeJS.Signals
  start(folder: string): Promise<Emulator>
}

export const WINDOWS: Platform = {
  name: 'Windows under Wine',
  tags: ['long', 'wine'],
  id: 'win32-x64',
  killed: 1,
  start: startWine,
}

export const PLATFORMS: readonly Platform[] = [
  WINDOWS,
  {
    name: 'Linux on arm64 under QEMU',
    tags: ['long', 'arm64'],
    id: 'linux-arm64',
    killed: 'SIGKILL',
    // The default processor has pointer authentication, which is slow to emulate.
    start: async () => ({
      command: [programOf('arm64'), '-cpu', 'neoverse-n1', '-L', ARM64.libraries, ARM64.node],
      env: {},
    }),
  },
]

/** Starts Wine with a private prefix, and so with a private server. */
async function startWine(folder: string): Promise<Emulator> {
  const prefix = join(folder, 'prefix')
  const shared = join(WINE.prefix, 'drive_c/windows')
  cpSync(WINE.prefix, prefix, { recursive: true, verbatimSymlinks: true, filter: (path) => path !== shared })
  symlinkSync(shared, join(prefix, 'drive_c/windows'))
  const env = { ...WINE.env, WINEPREFIX: prefix }
  // `--kill` fails if the server has already exited.
  const server = (flag: string) => once(execFile(WINE.server, [flag], { env }), 'exit')
  // By default, Wine shuts down soon after each program, and boots again for the next.
  await server('--persistent=60')
  return {
    command: [WINE.loader, WINE.node],
    env,
    async stop() {
      await server('--kill')
      await server('--wait')
    },
  }
}

/** Every program begins its output with this line. */
const IDENTIFY = `if (require('node:worker_threads').isMainThread) console.log([process.platform, process.arch].join('-'), process.pid)`

/** A project in which the built package is installed, on a machine of another platform. It ends with the current test. */
export class Machine {
  /** The working directory of all programs. */
  readonly project: string
  readonly #platform: Platform
  readonly #emulator: Emulator
  readonly #processes: MachineProcess[] = []

  private constructor(project: string, platform: Platform, emulator: Emulator) {
    this.project = project
    this.#platform = platform
    this.#emulator = emulator
  }

  static async start(platform: Platform): Promise<Machine> {
    program()
    const folder = enterWorkspace().folder()
    const machine = new Machine(join(folder, 'my trips'), platform, await platform.start(folder))
    onTestFinished(async ({ task }) => {
      await machine.#stop(task.result?.state === 'fail')
      rmSync(folder, { recursive: true, force: true })
      leaveWorkspace()
    })
    symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
    mkdirSync(join(machine.project, 'node_modules'), { recursive: true })
    symlinkSync(root, join(machine.project, 'node_modules/concordat'))
    machine.write('identify.cjs', IDENTIFY)
    return machine
  }

  write(name: string, content: string): void {
    writeFileSync(join(this.project, name), content)
  }

  /** Starts Node.js, and checks that it is the platform's. */
  async start(args: readonly string[], env: Environment = {}): Promise<MachineProcess> {
    const started = new MachineProcess(
      [...this.#emulator.command, '--require', './identify.cjs', ...args],
      { ...this.#emulator.env, ...env },
      this.project,
      `output-${this.#processes.length}`,
    )
    this.#processes.push(started)
    expect(await started.says(/^(\S+) \d+\n/)).toBe(this.#platform.id)
    return started
  }

  /** Runs Node.js, and expects this exit code or signal. @returns its output */
  async run(args: readonly string[], env: Environment = {}, end: number | NodeJS.Signals = 0): Promise<string> {
    const started = await this.start(args, env)
    expect(await started.ended, started.output).toBe(end)
    return started.output.replace(/^.*\n/, '').trim()
  }

  async #stop(hasFailed: boolean): Promise<void> {
    await Promise.all(this.#processes.map((each) => each.kill()))
    await this.#emulator.stop?.()
    if (hasFailed) for (const each of this.#processes) console.error(`--- ${each.command.join(' ')}\n${each.output}`)
  }
}

/** A process whose output goes to a file, because Node.js under Wine cannot write to a pipe of Linux. */
export class MachineProcess {
  readonly command: readonly string[]
  /** Resolves with the exit code or the signal. */
  readonly ended: Promise<number | NodeJS.Signals>
  readonly #child: ChildProcess
  readonly #outputPath: string

  constructor(command: readonly string[], env: Environment, cwd: string, outputName: string) {
    this.command = command
    this.#outputPath = join(cwd, outputName)
    const output = openSync(this.#outputPath, 'a')
    this.#child = spawn(command[0]!, command.slice(1), { cwd, env, stdio: ['ignore', output, output] })
    closeSync(output)
    const pid = this.#child.pid!
    workspace().guard(pid, 'KILL')
    this.ended = once(this.#child, 'exit').then(([code, signal]) => {
      workspace().unguard(pid)
      return code ?? signal
    })
  }

  /** Both stdout and stderr. */
  get output(): string {
    return readFileSync(this.#outputPath, 'utf8')
  }

  /** Its pid on its own platform. */
  get pid(): string {
    return /^\S+ (\d+)\n/.exec(this.output)![1]!
  }

  /** Waits for this output. @returns its first group @throws Error when the process exits without it */
  async says(pattern: RegExp): Promise<string> {
    const hasExited = (): boolean => this.#child.exitCode !== null || this.#child.signalCode !== null
    await until(`the process prints ${pattern}`, () => hasExited() || pattern.test(this.output))
    const found = pattern.exec(this.output)
    if (found === null) throw new Error(`the process exited before it printed ${pattern}:\n${this.output}`)
    return found[1] ?? ''
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.ended
  }
}
