import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { programOf } from '../../scripts/lib/needs.ts'
import { DatabaseProcess } from '../../src/demo/local-databases/database-process.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { chownRecursive, serverAccount } from '../../src/demo/local-databases/server-account.ts'
import { enterWorkspace, leaveWorkspace } from '../../src/demo/local-databases/workspace.ts'
import { pause, until } from '../support/waiting.support.ts'

/** Patroni detaches its PostgreSQL. This shell ends both at once, as a crash would, when the test or its watchdog signals it. */
const SUPERVISOR = `
trap 'kill -KILL $!; kill -QUIT "$(head -n 1 data/postmaster.pid)"; kill -KILL 0' TERM QUIT
"$0" patroni.yml &
wait`

const POLL_MS = 200

/** No lease expires by itself, however busy the machine is. A switchover does not wait for one. */
const SETTINGS = {
  loop_wait: 1,
  ttl: 900,
  retry_timeout: 300,
  maximum_lag_on_failover: 2 ** 30,
  postgresql: {
    use_pg_rewind: true,
    parameters: {
      max_prepared_transactions: 100,
      shared_buffers: '16MB',
      dynamic_shared_memory_type: 'mmap',
      unix_socket_directories: '',
      wal_receiver_timeout: 0,
      wal_retrieve_retry_interval: 200,
    },
  },
}

/** One Patroni and its PostgreSQL. */
class Member {
  readonly name: string
  readonly port: number
  readonly #apiPort: number
  readonly #folder = enterWorkspace().folder()
  #process: DatabaseProcess | undefined

  constructor(scope: string, name: string, etcdUrl: string, [port, apiPort]: readonly number[]) {
    this.name = name
    this.port = port!
    this.#apiPort = apiPort!
    const at = (own: number) => ({ listen: `127.0.0.1:${own}`, connect_address: `127.0.0.1:${own}` })
    const config = {
      scope,
      name,
      restapi: at(this.#apiPort),
      etcd3: { host: new URL(etcdUrl).host },
      watchdog: { mode: 'off' },
      bootstrap: { dcs: SETTINGS, initdb: ['no-sync', { locale: 'C' }, { encoding: 'UTF8' }, { 'wal-segsize': '1' }] },
      postgresql: {
        ...at(this.port),
        data_dir: join(this.#folder, 'data'),
        // Debian's server, because the one from npm has no pg_basebackup.
        bin_dir: programOf('pg-dump'),
        pgpass: join(this.#folder, 'pgpass'),
        authentication: { superuser: { username: 'postgres' }, replication: { username: 'postgres' } },
        pg_hba: ['host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust'],
        basebackup: [{ checkpoint: 'fast' }, 'no-sync'],
      },
    }
    writeFileSync(join(this.#folder, 'patroni.yml'), JSON.stringify(config))
    chownRecursive(serverAccount(), this.#folder)
  }

  async start(): Promise<void> {
    this.#process = await DatabaseProcess.start({
      program: '/bin/sh',
      args: ['-c', SUPERVISOR, programOf('patroni')],
      folder: this.#folder,
      readyText: 'Lock owner',
      stopSignal: 'SIGTERM',
      orphanSignal: 'QUIT',
    })
  }

  async crash(): Promise<void> {
    await this.#process?.stop()
  }

  /** Resolves when its PostgreSQL has exited. */
  async gone(): Promise<void> {
    const isRunning = (): boolean => {
      try {
        return process.kill(Number.parseInt(readFileSync(join(this.#folder, 'data/postmaster.pid'), 'utf8'), 10), 0)
      } catch {
        return false
      }
    }
    await until(`${this.name} has stopped`, () => !isRunning())
  }

  async remove(): Promise<void> {
    await this.crash()
    await this.gone()
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 20 })
    leaveWorkspace()
  }

  async request(method: string, path: string, body: object): Promise<boolean> {
    const response = await fetch(`http://127.0.0.1:${this.#apiPort}${path}`, { method, body: JSON.stringify(body) })
    await response.text()
    return response.ok
  }

  async query(sql: string, database = 'postgres'): Promise<Record<string, unknown>[]> {
    const client = new pg.Client({ host: '127.0.0.1', port: this.port, user: 'postgres', database })
    await client.on('error', () => {}).connect()
    return (await client.query(sql).finally(() => client.end())).rows
  }
}

/** A primary and a standby under Patroni. It replicates asynchronously, unless `makeSynchronous` is called. */
export class PatroniCluster {
  readonly #etcdUrl: string
  readonly #leaderKey: string
  readonly #scope: string
  #members: readonly Member[] = []
  #isSynchronous = false

  constructor(scope: string, etcdUrl: string) {
    this.#scope = scope
    this.#etcdUrl = etcdUrl
    this.#leaderKey = btoa(`/service/${scope}/leader`)
  }

  async start(): Promise<void> {
    for (const name of ['a', 'b'])
      this.#members = [...this.#members, new Member(this.#scope, name, this.#etcdUrl, await freePorts(2))]
    await Promise.all(this.#members.map((member) => member.start()))
    await this.#healthy()
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.remove()))
  }

  /** The holder of the leader key. Its server may not be promoted yet, or be demoted already. */
  async leader(): Promise<Member | undefined> {
    const { kvs } = (await this.#etcd('range')) as { kvs?: readonly { readonly value: string }[] }
    return this.#members.find(({ name }) => btoa(name) === kvs?.[0]?.value)
  }

  async query(sql: string, database?: string): Promise<Record<string, unknown>[]> {
    return (await until('there is a leader', () => this.leader())).query(sql, database)
  }

  async makeSynchronous(): Promise<void> {
    this.#isSynchronous = true
    await this.#members[0]!.request('PATCH', '/config', { synchronous_mode: true })
    await this.#healthy()
  }

  /** What `patronictl switchover` does. Resolves when the old primary is a standby. */
  async switchOver(): Promise<void> {
    const [old, next] = await this.#healthy()
    // Patroni refuses until the standby has published its state.
    await this.#until('Patroni switches over', async () => {
      if ((await this.leader()) === old) await old.request('POST', '/switchover', { leader: old.name })
      return (await this.leader()) === next
    })
    await this.#healthy()
  }

  /** The standby receives nothing while `meanwhile` runs. Then the primary crashes, and the standby takes over. */
  async failOver(meanwhile: () => Promise<void>): Promise<void> {
    const [old, next] = await this.#healthy()
    const sender = Number((await old.query('SELECT pid FROM pg_stat_replication'))[0]?.pid)
    process.kill(sender, 'SIGSTOP')
    await meanwhile()
    await old.crash()
    process.kill(sender, 'SIGKILL')
    await old.gone()
    // As if its lease had expired.
    await this.#etcd('deleterange')
    await this.#until('the standby is promoted', async () => (await next.query(IS_PRIMARY)).length > 0)
    await old.start()
    await this.#healthy()
  }

  /** @returns the primary, and the standby that streams from it */
  #healthy(): Promise<readonly [Member, Member]> {
    const state = this.#isSynchronous ? 'sync' : 'async'
    const streams = `${IS_PRIMARY} AND EXISTS (SELECT FROM pg_stat_replication
      WHERE state = 'streaming' AND sync_state = '${state}' AND application_name IN ('a', 'b'))`
    return this.#until(`${this.#scope} has a primary and a standby`, async () => {
      const leader = await this.leader()
      if (leader === undefined || (await leader.query(streams)).length === 0) return false
      return [leader, this.#members.find((member) => member !== leader)!] as const
    })
  }

  #until<T>(what: string, check: () => Promise<T | false>): Promise<T> {
    return until(what, async () => (await check().catch(() => false as const)) || pause(POLL_MS, false as const))
  }

  async #etcd(operation: string): Promise<unknown> {
    const body = JSON.stringify({ key: this.#leaderKey })
    return (await fetch(`${this.#etcdUrl}/v3/kv/${operation}`, { method: 'POST', body })).json()
  }
}

const IS_PRIMARY = 'SELECT WHERE NOT pg_is_in_recovery()'
