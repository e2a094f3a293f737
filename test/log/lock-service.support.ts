import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/free-ports.ts'
import { ServerProcess } from '../../src/demo/local-fleet/server-process.ts'
import { plainEnvironment, program, root } from '../support/program.support.ts'

/** What the lock service answers; `undefined` when it gave no answer that counts. */
export interface LockAnswer {
  readonly done: boolean
  readonly owner?: string
  readonly token?: number
  readonly untilMs?: number
}

/** The example `examples/raft/locks.mjs`, on ports of its own. */
export class LockService {
  readonly processes: readonly ServerProcess[]
  readonly #ports: readonly number[]

  private constructor(processes: readonly ServerProcess[], ports: readonly number[]) {
    this.processes = processes
    this.#ports = ports
  }

  static async start(): Promise<LockService> {
    program()
    const ports = await freePorts(6)
    const folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
    // A file of this package finds `concordat` by its name.
    const place = join(root, 'dist/tests')
    mkdirSync(place, { recursive: true })
    const copy = join(place, `locks-${process.pid}.mjs`)
    const text = readFileSync(join(root, 'examples/raft/locks.mjs'), 'utf8')
    const moved = text
      .replace(/127\.0\.0\.1:760([123])/g, (_, node: string) => `127.0.0.1:${ports[Number(node) - 1]}`)
      .replace('8000 + node', `[${ports.slice(3).join(', ')}][node - 1]`)
    writeFileSync(copy, moved)
    const processes = [1, 2, 3].map(
      (node) =>
        new ServerProcess({
          name: `node ${node}`,
          args: [copy, `${node}`],
          env: { ...plainEnvironment(), DATA: folder },
          logFile: join(folder, `${node}.log`),
        }),
    )
    onTestFinished(async () => {
      await Promise.all(processes.map((each) => each.kill()))
      rmSync(folder, { recursive: true, force: true })
      rmSync(copy)
    })
    for (const each of processes) each.start()
    return new LockService(processes, ports.slice(3))
  }

  /** @param node from 1 */
  async ask(node: number, method: 'PUT' | 'DELETE', name: string, owner: string): Promise<LockAnswer | undefined> {
    try {
      const url = `http://127.0.0.1:${this.#ports[node - 1]}/${name}?owner=${owner}`
      const response = await fetch(url, { method, signal: AbortSignal.timeout(15_000) })
      return response.status === 503 ? undefined : ((await response.json()) as LockAnswer)
    } catch {
      return undefined
    }
  }
}
