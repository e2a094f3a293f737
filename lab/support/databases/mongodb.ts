import { rmSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { type Document, MongoClient } from 'mongodb'
import { programOf } from '../../../scripts/lib/needs.ts'
import { DatabaseProcess, type ServerCommand } from '../../../src/demo/local-databases/database-process.ts'
import { freePorts } from '../../../src/demo/local-databases/index.ts'
import { enterWorkspace, leaveWorkspace } from '../../../src/demo/local-databases/workspace.ts'

/** A private `mongod` on 127.0.0.1, with fail points. */
export class LocalMongodb {
  readonly #address: string
  readonly #command: ServerCommand
  readonly #admin: MongoClient
  #process: DatabaseProcess | undefined

  private constructor(address: string, command: ServerCommand) {
    this.#address = address
    this.#command = command
    this.#admin = new MongoClient(`${this.url('admin')}?directConnection=true`, { serverSelectionTimeoutMS: 180_000 })
  }

  static async start(kind: 'replica set' | 'standalone' = 'replica set'): Promise<LocalMongodb> {
    const folder = enterWorkspace().folder()
    const [port] = await freePorts(1)
    const flags = `--bind_ip 127.0.0.1 --port ${port} --nounixsocket --wiredTigerCacheSizeGB 0.25
      --setParameter enableTestCommands=1 --setParameter diagnosticDataCollectionEnabled=false
      ${kind === 'standalone' ? '' : '--replSet test'}`
    const server = new LocalMongodb(`127.0.0.1:${port}`, {
      // mongod logs to stdout.
      program: '/bin/sh',
      args: ['-c', 'exec "$0" "$@" >&2', programOf('mongodb'), '--dbpath', folder, ...flags.trim().split(/\s+/)],
      account: {},
      folder,
      readyText: 'Waiting for connections',
      stopSignal: 'SIGTERM',
      orphanSignal: 'KILL',
    })
    server.#process = await DatabaseProcess.start(server.#command)
    if (kind === 'replica set')
      await server.admin({ replSetInitiate: { _id: 'test', members: [{ _id: 0, host: server.#address }] } })
    await server.#primary()
    return server
  }

  url(database: string): string {
    return `mongodb://${this.#address}/${database}`
  }

  admin(command: Document): Promise<Document> {
    return this.#admin.db().command(command)
  }

  /** Kills the server with SIGKILL, and starts it again. */
  async crash(): Promise<void> {
    await this.#process?.kill()
    this.#process = await DatabaseProcess.start(this.#command)
    await this.#primary()
  }

  async stop(): Promise<void> {
    await this.#admin.close()
    await this.#process?.kill()
    rmSync(this.#command.folder, { recursive: true, force: true })
    leaveWorkspace()
  }

  async #primary(): Promise<void> {
    while ((await this.admin({ hello: 1 }).catch(() => undefined))?.isWritablePrimary !== true) await setTimeout(50)
  }
}
