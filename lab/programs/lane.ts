import { type ChildProcess, fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { fastFolder } from '../support/base/fast-folder.ts'
import { LocalMongodb } from '../support/databases/mongodb.ts'
import { bySide, type Environment } from './application.ts'
import type { AnyRound } from './families.ts'
import { SqlInspector } from './inspector.ts'
import type { Server, SqlServer } from './matrix.ts'
import type { RoundResult } from './round.ts'

/** The build under test, and how long to wait for it. */
export interface Target extends Omit<Environment, 'urls'> {
  /** The URL of a module that the worker imports first. */
  readonly preload?: string
}

/** The entry points of this clone's build. */
export const OWN_ENTRY = join(import.meta.dirname, '../../dist/exports')

const INNODB = {
  innodb_flush_method: 'nosync',
  innodb_doublewrite: '0',
  sync_binlog: '0',
  // At REPEATABLE READ, an insert that is rolled back to a savepoint leaves a gap lock, on which programs deadlock.
  transaction_isolation: 'READ-COMMITTED',
}

/** With GTIDs, MySQL itself refuses a statement whose trigger writes to a non-transactional table, so nothing could escape. */
const WITHOUT_GTIDS = { gtid_mode: 'OFF', enforce_gtid_consistency: 'OFF' }

/** No server crashes here, so none has to be durable. */
const START: Readonly<Record<SqlServer, (servers: LocalServers) => Promise<LocalServer>>> = {
  postgres: (servers) => servers.startPostgres({ settings: { fsync: 'off', full_page_writes: 'off' } }),
  mariadb: (servers) => servers.startMariadb({ settings: INNODB }),
  mysql: (servers) => servers.startMysql({ settings: { ...INNODB, ...WITHOUT_GTIDS, local_infile: '1' } }),
}

interface Worker {
  readonly target: Target
  readonly child: ChildProcess
  /** Resolves to the end of its error output. */
  readonly exited: Promise<string>
}

/**
 * Runs one round at a time, in a worker process and on servers of its own, which it starts on demand. So whatever is
 * left on a server or thrown in the process belongs to that round.
 */
export class Lane {
  readonly #servers = new LocalServers()
  readonly #started = new Map<SqlServer, LocalServer>()
  #neighbor: LocalServer | undefined
  #mongodb: LocalMongodb | undefined
  readonly #directory = mkdtempSync(join(fastFolder(), 'concordat-programs-'))
  #worker: Worker | undefined
  #isClosed = false

  /** @throws Error if a server does not start, or the lane is closed */
  async run(round: AnyRound, target: Target): Promise<RoundResult> {
    const { stacks } = round.setup
    const hasEagerTable = 'hasEagerTable' in round.setup && round.setup.hasEagerTable
    const urls = await bySide(async (side) =>
      (await this.#server(stacks[side].server)).url(hasEagerTable && side === 'a' ? 'eager' : side),
    )
    if ('hasNeighbor' in round.setup && round.setup.hasNeighbor) this.#neighbor ??= await START.postgres(this.#servers)
    const { entry, preload } = this.#worker?.target ?? {}
    if (entry !== target.entry || preload !== target.preload) await this.stopWorker()
    this.#assertOpen()
    this.#worker ??= this.#startWorker(target)
    const { child, exited } = this.#worker
    // For an endless loop, which the worker cannot report itself.
    const timer = setTimeout(() => child.kill('SIGKILL'), 60_000 + 5 * target.patienceMs)
    child.send({ round, environment: { ...target, urls, neighborUrl: this.#neighbor?.url() } }, () => {})
    const result = await Promise.race([
      new Promise<RoundResult>((resolve) => child.once('message', resolve)),
      exited.then(crashed),
    ])
    clearTimeout(timer)
    this.#assertOpen()
    if (!result.isClosed) await this.stopWorker()
    return result
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.stopWorker()
    await Promise.all([...this.#started.values(), this.#neighbor].map((server) => server?.kill()))
    await this.#mongodb?.stop()
    await this.#servers.close()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  async #server(kind: Server): Promise<{ url(database: string): string }> {
    this.#assertOpen()
    if (kind === 'mongodb') {
      this.#mongodb ??= await LocalMongodb.start()
      return this.#mongodb
    }
    if (!this.#started.has(kind)) {
      const server = await START[kind](this.#servers)
      await SqlInspector.createDatabases(kind, (database) => server.url(database))
      this.#started.set(kind, server)
    }
    return this.#started.get(kind)!
  }

  #startWorker(target: Target): Worker {
    const imports = target.preload === undefined ? [] : ['--import', target.preload]
    // Detached, so that Ctrl-C does not look like a crash. It exits when this process does.
    const child = fork(join(import.meta.dirname, 'worker.ts'), {
      cwd: this.#directory,
      execArgv: ['--no-warnings', '--min-semi-space-size=16', ...imports],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      detached: true,
    })
    let output = ''
    child.stderr!.on('data', (chunk) => (output = `${output}${chunk}`.slice(-2_000)))
    const exited = new Promise<string>((resolve) =>
      child.on('close', (code, signal) => resolve(`${code ?? signal}: ${output}`)),
    )
    return { target, child, exited }
  }

  /** The next round gets a new process. */
  async stopWorker(): Promise<void> {
    this.#worker?.child.kill('SIGKILL')
    await this.#worker?.exited
    this.#worker = undefined
  }

  #assertOpen(): void {
    if (this.#isClosed) throw new Error('the lane is closed')
  }
}

function crashed(output: string): RoundResult {
  return {
    outcomes: [],
    writes: 0,
    drops: 0,
    violations: [{ check: 'crash', what: `the worker exited with ${output}` }],
    isClosed: false,
  }
}
