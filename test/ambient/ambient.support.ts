import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import mysql2 from 'mysql2'
import promiseMysql from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { has } from '../../lab/support/base/tags.ts'
import type { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { embeddedForAnyDatabase } from '../support/embedded.support.ts'

/**
 * One PostgreSQL server with two databases, MariaDB where it is installed, and a Concordat. Every database has a table `notes`
 * (what varchar) in which a test writes what it did.
 */
export class AmbientWorld {
  /** @param mariadb false saves its start */
  static async start({ mariadb = has('mariadb') } = {}): Promise<AmbientWorld> {
    const servers = new LocalServers()
    try {
      const [server, east] = await Promise.all([
        servers.startPostgres(),
        mariadb ? servers.startMariadb({ settings: { innodb_lock_wait_timeout: '2' } }) : undefined,
      ])
      const admin = new pg.Pool({ connectionString: server.url(), max: 3 })
      admin.on('error', () => {})
      await admin.query('CREATE DATABASE second')
      const secondUrl = new URL(server.url())
      secondUrl.pathname = '/second'
      const world = new AmbientWorld(servers, server.url(), secondUrl.href, east?.url(), admin)
      await world.#prepare()
      return world
    } catch (error) {
      await servers.close()
      throw error
    }
  }

  readonly firstUrl: string
  readonly secondUrl: string
  /** MariaDB. */
  readonly eastUrl: string | undefined
  readonly admin: pg.Pool
  readonly #servers: LocalServers
  readonly #folder = mkdtempSync(join(tmpdir(), 'concordat-ambient-'))
  readonly #closers: (() => Promise<unknown>)[] = []
  /** Their sessions stay open, because a new one costs more than most tests. */
  readonly #observers: readonly pg.Pool[]
  readonly #eastObserver: promiseMysql.Pool | undefined
  #concordat: Concordat | undefined

  private constructor(servers: LocalServers, first: string, second: string, east: string | undefined, admin: pg.Pool) {
    this.#servers = servers
    this.firstUrl = first
    this.secondUrl = second
    this.eastUrl = east
    this.admin = admin
    const observer = (connectionString: string) => new pg.Pool({ connectionString, max: 1 }).on('error', () => {})
    this.#observers = [first, second].map((url) => this.#closing(observer(url)))
    this.#eastObserver = east === undefined ? undefined : this.#closing(promiseMysql.createPool(east))
  }

  get concordat(): Concordat {
    return this.#concordat!
  }

  /** The first database, over `pg`. */
  pg(max = 4) {
    const pool = this.#closing(new pg.Pool({ connectionString: this.firstUrl, max }))
    pool.on('error', () => {})
    return { pool, ...named(postgres(pool, { name: 'flights' })) }
  }

  /** The second database, over `pg`. */
  second(): ReturnType<AmbientWorld['pg']> {
    const pool = this.#closing(new pg.Pool({ connectionString: this.secondUrl, max: 2 }))
    pool.on('error', () => {})
    return { pool, ...named(postgres(pool, { name: 'second' })) }
  }

  /** The second database, over postgres.js. */
  js() {
    const sql = postgresJs(this.secondUrl, { max: 3, onnotice: () => {} })
    this.#closers.push(() => sql.end({ timeout: 1 }))
    return { pool: sql, ...named(postgres(sql, { name: 'payments' })) }
  }

  /** MariaDB, over mysql2 with promises. */
  promises() {
    const pool = this.#closing(promiseMysql.createPool({ uri: this.eastUrl!, connectionLimit: 4 }))
    return { pool, ...named(mysql(pool, { name: 'hotels' })) }
  }

  /** MariaDB, over mysql2 with callbacks. */
  callbacks() {
    const pool = mysql2.createPool({ uri: this.eastUrl!, connectionLimit: 4 })
    this.#closers.push(() => pool.promise().end())
    return { pool, ...named(mysql(pool, { name: 'cars' })) }
  }

  /** A file of this text, until `close`. */
  file(text: string): string {
    const path = join(this.#folder, 'statement.sql')
    writeFileSync(path, text)
    return path
  }

  /** What was noted under this beginning, in all databases, sorted. */
  async notes(beginning: string): Promise<readonly string[]> {
    const found = await this.#everywhere(`SELECT what FROM notes WHERE what LIKE '${beginning}%'`)
    return found.map(({ what }) => what as string).sort()
  }

  /** Makes a table in every database. */
  async createTable(definition: string): Promise<void> {
    await this.#everywhere(`CREATE TABLE ${definition}`)
  }

  /** Forgets the notes in PostgreSQL. */
  async clear(): Promise<void> {
    await Promise.all(this.#observers.map((pool) => pool.query('DELETE FROM notes')))
  }

  async close(): Promise<void> {
    await this.#concordat?.close()
    await Promise.all(this.#closers.map((close) => close()))
    await this.admin.end()
    await this.#servers.close()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  async #everywhere(sql: string): Promise<readonly Record<string, unknown>[]> {
    const inPostgres = this.#observers.map(async (pool) => (await pool.query(sql)).rows)
    const inMariadb = this.#eastObserver?.query(sql).then(([rows]) => rows)
    return (await Promise.all([...inPostgres, inMariadb ?? []])).flat()
  }

  async #prepare(): Promise<void> {
    await this.createTable('notes (what varchar(80) PRIMARY KEY)')
    this.#concordat = await embeddedForAnyDatabase({ data: join(this.#folder, 'decisions'), cluster: 'ambient' })
  }

  #closing<Pool extends { end(): Promise<unknown> }>(pool: Pool): Pool {
    this.#closers.push(() => pool.end())
    return pool
  }
}

function named<Database>(database: Database): { readonly database: Database } {
  return { database }
}
