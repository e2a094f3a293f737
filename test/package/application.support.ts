import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, expect } from 'vitest'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { scratchFolder } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { packed, succeed } from './installing.support.ts'

const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  devDependencies: Record<string, string>
}

/**
 * The packed package, two PostgreSQL servers, and copies of the program in `application/`. The copies are outside the checkout,
 * so they cannot resolve any package that they did not install. Create it in a `describe` block.
 */
export class Applications {
  folder = ''
  tarball = ''
  /** The environment variables that name the databases. */
  urls: Record<string, string> = {}
  #pools: readonly pg.Pool[] = []

  constructor() {
    const servers = new LocalServers()
    beforeAll(async () => {
      this.folder = scratchFolder()
      this.tarball = packed(this.folder)
      const [flights, hotels] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
      this.urls = { FLIGHTS_URL: flights.url(), HOTELS_URL: hotels.url() }
      this.#pools = Object.values(this.urls).map((connectionString) => new pg.Pool({ connectionString, max: 1 }))
      for (const pool of this.#pools) await pool.query('create table bookings (guest text)')
    })
    beforeEach(async () => {
      for (const pool of this.#pools) await pool.query('delete from bookings')
    })
    afterAll(async () => {
      await Promise.all(this.#pools.map((pool) => pool.end()))
      await servers.close()
      rmSync(this.folder, { recursive: true, force: true })
    })
  }

  /** A new copy whose only driver is `pg`. Nothing is installed yet. */
  create(dependencies: Record<string, string> = {}): string {
    const application = mkdtempSync(join(this.folder, 'application-'))
    cpSync(join(root, 'test/package/application'), application, { recursive: true })
    const manifest = {
      name: 'application',
      private: true,
      type: 'module',
      dependencies: { concordat: `file:${this.tarball}`, pg: devDependencies.pg, ...dependencies },
    }
    writeFileSync(join(application, 'package.json'), JSON.stringify(manifest))
    return application
  }

  /** A new copy, installed with npm. */
  async installed(dependencies: Record<string, string> = {}): Promise<string> {
    const application = this.create(dependencies)
    await succeed(application, ['npm', 'install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'])
    return application
  }

  /** Runs `main.js`, or a bundle of it, and checks what it left in the databases. */
  async expectToWork(cwd: string, command: readonly string[]): Promise<void> {
    expect(await succeed(cwd, command, this.urls)).toBe('done')
    await this.expectBookings(['deciding', 'embedded'])
  }

  /** Checks that both databases hold these bookings and no prepared transaction. */
  async expectBookings(guests: readonly string[]): Promise<void> {
    const found = []
    for (const pool of this.#pools) {
      await expect.poll(async () => (await pool.query('select gid from pg_prepared_xacts')).rows).toEqual([])
      const { rows } = await pool.query<{ guest: string }>('select guest from bookings')
      found.push(rows.map(({ guest }) => guest).sort())
    }
    expect(found).toEqual([guests, guests])
  }
}
