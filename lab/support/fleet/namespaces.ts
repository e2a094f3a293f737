import { spawnSync } from 'node:child_process'

/** The watcher's place in the network: the caller's commands run there, and nothing is ever cut off from it. */
const WATCHER = 9

/**
 * A small network of its own: one namespace for each coordinator, joined by a bridge. Coordinators without TLS listen on
 * loopback only, so each has an address of 127.77.0.0/24, which the kernel is told to route between the namespaces.
 */
export class Namespaces {
  readonly #prefix = `cdt${process.pid}n`
  readonly #ids: readonly number[]

  /** Makes the network. A process can have one at a time; call `remove` at the end. */
  constructor(count: number) {
    this.#ids = Array.from({ length: count }, (_, index) => index + 1)
    try {
      this.#make()
    } catch (error) {
      this.remove()
      throw error
    }
  }

  hostOf(id: number): string {
    return `127.77.0.${id}`
  }

  /** The hosts of all coordinators, in order. */
  get hosts(): readonly string[] {
    return this.#ids.map((id) => this.hostOf(id))
  }

  /** What a program must be started through to live in a coordinator's place; without an id: in the watcher's. */
  through(id: number = WATCHER): readonly string[] {
    return ['ip', 'netns', 'exec', this.#name(id)]
  }

  /** What `from` sends to `to` no longer arrives. The other direction stays open. */
  cut(from: number, to: number): void {
    this.#in(from, 'ip', 'route', 'add', 'blackhole', `${this.hostOf(to)}/32`)
  }

  heal(from: number, to: number): void {
    this.#in(from, 'ip', 'route', 'del', 'blackhole', `${this.hostOf(to)}/32`)
  }

  remove(): void {
    for (const id of [...this.#ids, WATCHER, 0]) spawnSync('ip', ['netns', 'del', this.#name(id)])
  }

  #make(): void {
    const bridge = this.#name(0)
    run('ip', 'netns', 'add', bridge)
    this.#in(0, 'ip', 'link', 'add', 'hub', 'type', 'bridge')
    this.#in(0, 'ip', 'link', 'set', 'hub', 'up')
    for (const id of [...this.#ids, WATCHER]) {
      const name = this.#name(id)
      run('ip', 'netns', 'add', name)
      run('ip', 'link', 'add', 'way', 'netns', name, 'type', 'veth', 'peer', 'name', `port${id}`, 'netns', bridge)
      this.#in(0, 'ip', 'link', 'set', `port${id}`, 'master', 'hub', 'up')
      this.#in(id, 'ip', 'link', 'set', 'lo', 'up')
      this.#in(id, 'sysctl', '-qw', 'net.ipv4.conf.all.route_localnet=1')
      this.#in(id, 'ip', 'addr', 'add', `${this.hostOf(id)}/24`, 'dev', 'way')
      this.#in(id, 'ip', 'link', 'set', 'way', 'up')
      this.#in(id, 'ip', 'route', 'del', 'local', '127.0.0.0/8', 'dev', 'lo', 'table', 'local')
    }
  }

  #name(id: number): string {
    return `${this.#prefix}${id}`
  }

  #in(id: number, ...command: readonly string[]): void {
    run('ip', 'netns', 'exec', this.#name(id), ...command)
  }
}

function run(program: string, ...args: readonly string[]): void {
  const { status, stderr, error } = spawnSync(program, args, { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${error?.message ?? stderr.trim()}`)
}
