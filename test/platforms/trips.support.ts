import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type pg from 'pg'
import { expect } from 'vitest'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { Machine, type MachineProcess, type Platform } from './platforms.support.ts'

/** An emulator on a busy machine can exceed the default timeouts. */
const PATIENT = 'timeoutMs: 240_000, decisionTimeoutMs: 240_000, closeTimeoutMs: 240_000'
const CLI = 'node_modules/concordat/bin/cli/main.js'

/** The programs of docs/start.md on another platform, with two native PostgreSQL servers. */
export class Trips {
  readonly machine: Machine
  readonly #platform: Platform
  readonly #env: Readonly<Record<string, string>>
  readonly #pools: Readonly<Record<'seats' | 'rooms', pg.Pool>>

  private constructor(platform: Platform, machine: Machine, flights: string, hotels: string) {
    this.machine = machine
    this.#platform = platform
    this.#env = { FLIGHTS_URL: flights, HOTELS_URL: hotels }
    this.#pools = { seats: testPool({ connectionString: flights }), rooms: testPool({ connectionString: hotels }) }
  }

  static async start(platform: Platform): Promise<Trips> {
    const servers = testServers()
    const [flights, hotels] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
    const machine = await Machine.start(platform)
    const page = readFileSync(join(root, 'docs/start.md'), 'utf8')
    // In reverse, so that the first version of each file remains.
    for (const [, content, name] of [...page.matchAll(/^```js\n(\/\/ (\S+)\n.*?)^```/gms)].reverse())
      machine.write(name!, content!.replace('new Concordat({', `$& ${PATIENT},`))
    return new Trips(platform, machine, flights.url(), hotels.url())
  }

  /** Replaces the deciding database. `open` is followed by `options` in parentheses. */
  decideWith(open: 'new Concordat' | 'await Concordat.embedded', options: string): void {
    this.machine.write(
      'concordat.mjs',
      `import { Concordat } from 'concordat'
       import { flights, hotels } from './databases.mjs'
       export const concordat = ${open}({ ${PATIENT}, ${options} })`,
    )
  }

  node(...args: readonly string[]): Promise<string> {
    return this.machine.run(args, this.#env)
  }

  concordat(args: readonly string[]): Promise<string> {
    return this.machine.run([CLI, ...args], this.#env)
  }

  async serve(args: readonly string[]): Promise<MachineProcess> {
    return this.machine.start([CLI, 'serve', ...args], this.#env)
  }

  /** Books a trip in a program that kills `victim` and itself after the decision. */
  async crashBeforeCommit(trip: readonly string[], victim?: MachineProcess): Promise<void> {
    const env = { ...this.#env, CRASH_BEFORE: 'commit', ALSO_KILL: victim?.pid ?? '' }
    const output = await this.machine.run(['--import', './crash.mjs', 'book.mjs', ...trip], env, this.#platform.killed)
    expect(output).toBe('Crashing before the commit step.')
  }

  /** The guests in each database, and the number of prepared branches in both. */
  async state(): Promise<{ readonly seats: string[]; readonly rooms: string[]; readonly prepared: number }> {
    const guests = async (table: 'seats' | 'rooms'): Promise<string[]> =>
      (await this.#pools[table].query(`select guest from ${table} order by guest`)).rows.map(({ guest }) => guest)
    return { prepared: (await this.gids()).length, seats: await guests('seats'), rooms: await guests('rooms') }
  }

  async gids(): Promise<string[]> {
    const results = await Promise.all(
      Object.values(this.#pools).map((pool) => pool.query('select gid from pg_prepared_xacts')),
    )
    return results.flatMap(({ rows }) => rows.map(({ gid }) => gid))
  }
}
