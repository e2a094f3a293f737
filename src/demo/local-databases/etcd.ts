import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseProcess, type ServerCommand } from './database-process.ts'
import { findProgram } from './find-program.ts'
import { freePorts } from './free-ports.ts'
import { LocalServerMissingError } from './local-server.ts'
import { enterWorkspace, leaveWorkspace } from './workspace.ts'

/** How to get etcd's server on Debian and Ubuntu. The package also sets up a service. */
export const ETCD_INSTALL_HINT = 'apt-get install etcd-server'

const HOST = '127.0.0.1'

/** etcd's server program: the one that `CONCORDAT_ETCD` names, or the one on this machine, if any. */
export function findEtcd(): string | undefined {
  return process.env.CONCORDAT_ETCD || findProgram('etcd')
}

export interface LocalEtcdOptions {
  /** Default: one. */
  readonly members?: number
  /** etcd's own flags, for example `{ 'quota-backend-bytes': '4000000' }`. */
  readonly settings?: Readonly<Record<string, string>>
  /** PEM files. Then clients need a certificate that `ca` signed. */
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string }
  /** Where each member listens; 127.0.0.1 for all when left out. */
  readonly hosts?: readonly string[]
  /** A wrapper command for each member (numbered from 1). It must `exec` its arguments. */
  readonly through?: (member: number) => readonly string[]
}

/** One member of a private etcd cluster. Its data survives `kill`. */
export class LocalEtcdMember {
  readonly name: string
  /** The URL of its client port. */
  readonly url: string
  readonly #command: ServerCommand
  #process: DatabaseProcess | undefined

  constructor(name: string, url: string, command: ServerCommand) {
    this.name = name
    this.url = url
    this.#command = command
  }

  get pid(): number | undefined {
    return this.#process?.pid
  }

  get isRunning(): boolean {
    return this.pid !== undefined
  }

  /** Resolves when the member serves, so a majority must be starting or running. */
  async start(): Promise<void> {
    if (!this.isRunning) this.#process = await DatabaseProcess.start(this.#command)
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    await this.#process?.kill()
  }

  async stop(): Promise<void> {
    await this.#process?.stop()
  }
}

/** A private, throw-away etcd cluster on 127.0.0.1, with etcd's default timeouts and real writes to the disk. */
export class LocalEtcd {
  readonly members: readonly LocalEtcdMember[]

  readonly #folder: string

  private constructor(folder: string, members: readonly LocalEtcdMember[]) {
    this.#folder = folder
    this.members = members
  }

  /** @throws LocalServerMissingError, LocalServerFailedError */
  static async start(options: LocalEtcdOptions = {}): Promise<LocalEtcd> {
    const { members: count = 1, settings = {}, tls, hosts = [], through = () => [] } = options
    const program = findEtcd()
    if (program === undefined) {
      throw new LocalServerMissingError(`etcd is not on this machine. On Debian run "${ETCD_INSTALL_HINT}".`)
    }
    const folder = enterWorkspace().folder()
    const ports = await freePorts(2 * count)
    const addresses = Array.from({ length: count }, (_, index) => {
      const host = hosts[index] ?? HOST
      return {
        name: `etcd-${index + 1}`,
        client: `${tls === undefined ? 'http' : 'https'}://${host}:${ports[2 * index]}`,
        peer: `http://${host}:${ports[2 * index + 1]}`,
      }
    })
    const cluster = addresses.map(({ name, peer }) => `${name}=${peer}`).join(',')
    const etcd = new LocalEtcd(
      folder,
      addresses.map(({ name, client, peer }, index) => {
        const flags = {
          name,
          'data-dir': join(folder, name),
          'listen-client-urls': client,
          'advertise-client-urls': client,
          'listen-peer-urls': peer,
          'initial-advertise-peer-urls': peer,
          'initial-cluster': cluster,
          ...(tls && {
            'cert-file': tls.cert,
            'key-file': tls.key,
            'trusted-ca-file': tls.ca,
            'client-cert-auth': 'true',
          }),
          ...settings,
        }
        const own = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
        const [first = program, ...args] = [...through(index + 1), program, ...own]
        return new LocalEtcdMember(name, client, {
          program: first,
          args,
          account: {},
          folder,
          readyText: 'ready to serve client requests',
          stopSignal: 'SIGTERM',
          orphanSignal: 'KILL',
        })
      }),
    )
    try {
      await Promise.all(etcd.members.map((member) => member.start()))
      return etcd
    } catch (error) {
      await etcd.stop()
      throw error
    }
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ url }) => url)
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop()))
    rmSync(this.#folder, { recursive: true, force: true })
    leaveWorkspace()
  }
}
