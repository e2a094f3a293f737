import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { javascriptOf } from './javascript.support.ts'
import { plainEnvironment, root } from './program.support.ts'
import { until } from './waiting.support.ts'

export interface TestProcessOptions {
  /** Added to the environment of an ordinary shell. */
  readonly env?: NodeJS.ProcessEnv
  /** Default: the repository. */
  readonly cwd?: string
}

/** One run of a program for the test that runs now. It is killed with the test, and a test that fails prints its output. */
export class TestProcess {
  readonly child: ChildProcessWithoutNullStreams
  /** Resolves with the exit code or the signal, when the process is gone and all its output is here. */
  readonly ended: Promise<number | NodeJS.Signals>
  stdout = ''
  stderr = ''
  #isOver = false

  constructor([program = '', ...args]: readonly string[], { env, cwd = root }: TestProcessOptions = {}) {
    this.child = spawn(program, args, { cwd, env: { ...plainEnvironment(), ...env } })
    for (const name of ['stdout', 'stderr'] as const) {
      this.child[name].setEncoding('utf8').on('data', (chunk: string) => {
        this[name] += chunk
      })
    }
    this.ended = once(this.child, 'close').then(([code, signal]) => {
      this.#isOver = true
      return code ?? signal
    })
    onTestFinished(({ task }) => {
      this.child.kill('SIGKILL')
      if (task.result?.state === 'fail') console.error(`--- ${[program, ...args].join(' ')}\n${this.#output}`)
    })
  }

  /** Runs Node with these arguments. */
  static node(args: readonly string[], options?: TestProcessOptions): TestProcess {
    return new TestProcess([process.execPath, ...args], options)
  }

  /** Runs a test's program in TypeScript, which reads `orders` from its first argument. */
  static ordered(program: string, orders: object): TestProcess {
    return TestProcess.node([javascriptOf(program), JSON.stringify(orders)])
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  /** Waits until stdout has these words. @returns their first group @throws Error when the process ends without them */
  async says(words: RegExp): Promise<string> {
    await until(`the process says ${words}`, () => this.#isOver || words.test(this.stdout))
    const found = words.exec(this.stdout)
    if (found === null) throw new Error(`the process ended before it said ${words}:\n${this.#output}`)
    return found[1] ?? ''
  }

  firstLine(): Promise<string> {
    return this.says(/^(.*)\n/)
  }

  /** Expects the process to end with this exit code or signal. @returns its stdout */
  async outputAt(end: number | NodeJS.Signals): Promise<string> {
    expect(await this.ended, this.#output).toBe(end)
    return this.stdout
  }

  /** Sends a signal that ends the process, and says how it ended. */
  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | NodeJS.Signals> {
    this.child.kill(signal)
    return this.ended
  }

  get #output(): string {
    return `${this.stdout}${this.stderr}`
  }
}
