import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import type { Operation } from '../../src/history/index.ts'
import { freePorts } from '../../src/localdb/free-ports.ts'
import { plainEnvironment, program, root } from '../support/program.support.ts'

/** How a transaction ended. `info`: it may have happened, or may happen still. */
export interface Ending {
  readonly type: 'ok' | 'fail' | 'info'
  readonly operations?: readonly Operation[]
  readonly error?: string
}

interface Running {
  readonly child: ChildProcess
  readonly calls: Map<number, (ending: Ending) => void>
}

type Word =
  | ({ readonly id: number } & Ending)
  | { readonly id?: undefined; readonly leader?: number; readonly isReady?: true }

const PORT = 7600

/** Three processes with a replicated log of lists (list-node.mjs). */
export class ListFleet {
  readonly nodes: readonly number[] = [1, 2, 3]
  readonly #members: Readonly<Record<number, string>>
  readonly #through: (node: number) => readonly string[]
  readonly #folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  readonly #running = new Map<number, Running>()
  readonly #leaders = new Map<number, number | undefined>()
  #lastCall = 0

  private constructor(members: Readonly<Record<number, string>>, through: (node: number) => readonly string[]) {
    this.#members = members
    this.#through = through
  }

  /** @param through a program, with its arguments, that runs a node in its own place in the network */
  static async start(hosts?: readonly string[], through: (node: number) => readonly string[] = () => []) {
    program()
    const ports = hosts === undefined ? await freePorts(3) : [PORT, PORT, PORT]
    const addresses = ports.map((port, at) => `${hosts?.[at] ?? '127.0.0.1'}:${port}`)
    const fleet = new ListFleet(Object.fromEntries(addresses.map((address, at) => [at + 1, address])), through)
    onTestFinished(() => fleet.#end())
    await Promise.all(fleet.nodes.map((node) => fleet.run(node)))
    return fleet
  }

  /** The node that most recently said of itself that it leads, and still runs. */
  get leader(): number | undefined {
    return this.nodes.find((node) => this.#running.has(node) && this.#leaders.get(node) === node)
  }

  /** Starts a node; resolves when it takes calls. */
  async run(node: number): Promise<void> {
    const plan = JSON.stringify({ node, members: this.#members, data: join(this.#folder, `${node}`) })
    const line = [...this.#through(node), process.execPath, join(root, 'test/log/list-node.mjs'), plan]
    const [command = '', ...args] = line
    const child = spawn(command, args, { env: plainEnvironment(), stdio: ['ignore', 'ignore', 'ignore', 'ipc'] })
    const calls: Running['calls'] = new Map()
    this.#running.set(node, { child, calls })
    await new Promise<void>((resolve, reject) => {
      child.on('message', (word: Word) => {
        if (word.id !== undefined) {
          calls.get(word.id)?.(word)
          calls.delete(word.id)
        } else if (word.isReady) resolve()
        else this.#leaders.set(node, word.leader)
      })
      child.on('exit', (code, signal) => {
        if (this.#running.get(node)?.child === child) this.#running.delete(node)
        this.#leaders.delete(node)
        for (const end of calls.values()) end({ type: 'info', error: 'the process was killed' })
        reject(new Error(`node ${node} ended with ${code ?? signal}`))
      })
    })
  }

  /** Runs a transaction at a node. */
  call(node: number, operations: readonly Operation[]): Promise<Ending> {
    const running = this.#running.get(node)
    if (running?.child.connected !== true) return Promise.resolve({ type: 'fail', error: 'the process does not run' })
    const id = ++this.#lastCall
    return new Promise((resolve) => {
      running.calls.set(id, resolve)
      running.child.send({ id, operations }, () => {})
    })
  }

  /** kill -9. */
  async kill(node: number): Promise<void> {
    const child = this.#running.get(node)?.child
    if (child === undefined) return
    const ended = once(child, 'exit')
    child.kill('SIGKILL')
    await ended
  }

  signal(node: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#running.get(node)?.child.kill(signal)
  }

  async #end(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)))
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
