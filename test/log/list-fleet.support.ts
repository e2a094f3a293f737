import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import type { Operation } from '../../lab/history/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { ServerProcess } from '../../src/demo/local-fleet/index.ts'
import { plainEnvironment, program, root } from '../support/program.support.ts'

/** How a transaction ended. `info`: it may have happened, or may happen still. */
export interface Ending {
  readonly type: 'ok' | 'fail' | 'info'
  readonly operations?: readonly Operation[]
  readonly error?: string
}

type Word =
  ({ readonly id: number } & Ending) | { readonly id?: undefined; readonly leader?: number; readonly isReady?: true }

const PORT = 7600

/** The process of one node, and what it has said in its present run. */
class ListNode {
  readonly process: ServerProcess
  readonly calls = new Map<number, (ending: Ending) => void>()
  leader: number | undefined
  #onReady = (): void => {}

  constructor(node: number, members: Readonly<Record<number, string>>, folder: string) {
    const plan = JSON.stringify({ node, members, data: join(folder, `${node}`) })
    this.process = new ServerProcess({
      name: `node ${node}`,
      args: [join(root, 'test/log/list-node.mjs'), plan],
      env: plainEnvironment(),
      logFile: join(folder, `${node}.log`),
      onMessage: (word: Word) => this.#hear(word),
    })
  }

  run(through: readonly string[]): Promise<void> {
    this.process.start(through)
    return new Promise((resolve, reject) => {
      this.#onReady = resolve
      void this.process.ended().then(({ code, signal }) => {
        this.leader = undefined
        for (const end of this.calls.values()) end({ type: 'info', error: 'the process was killed' })
        this.calls.clear()
        reject(new Error(`${this.process.name} ended with ${code ?? signal}`))
      })
    })
  }

  #hear(word: Word): void {
    if (word.id !== undefined) {
      this.calls.get(word.id)?.(word)
      this.calls.delete(word.id)
    } else if (word.isReady) this.#onReady()
    else if (this.process.isRunning) this.leader = word.leader
  }
}

/** Three processes with a replicated log of lists (list-node.mjs). */
export class ListFleet {
  readonly nodes: readonly number[] = [1, 2, 3]
  readonly #through: (node: number) => readonly string[]
  readonly #folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  readonly #nodes: ReadonlyMap<number, ListNode>
  #lastCall = 0

  private constructor(members: Readonly<Record<number, string>>, through: (node: number) => readonly string[]) {
    this.#through = through
    this.#nodes = new Map(this.nodes.map((node) => [node, new ListNode(node, members, this.#folder)]))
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
    return this.nodes.find((node) => this.#nodes.get(node)!.leader === node)
  }

  /** Starts a node; resolves when it takes calls. */
  run(node: number): Promise<void> {
    return this.#nodes.get(node)!.run(this.#through(node))
  }

  /** Runs a transaction at a node. */
  call(node: number, operations: readonly Operation[]): Promise<Ending> {
    const { process, calls } = this.#nodes.get(node)!
    if (!process.isRunning) return Promise.resolve({ type: 'fail', error: 'the process does not run' })
    const id = ++this.#lastCall
    return new Promise((resolve) => {
      calls.set(id, resolve)
      process.send({ id, operations })
    })
  }

  /** kill -9. */
  kill(node: number): Promise<void> {
    return this.#nodes.get(node)!.process.kill()
  }

  signal(node: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#nodes.get(node)!.process.signal(signal)
  }

  async #end(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)))
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
