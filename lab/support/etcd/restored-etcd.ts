import { once } from 'node:events'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { type Clock, systemClock } from '../../../src/base/index.ts'
import type { EtcdClient } from '../../../src/consensus/etcd/client/client.ts'
import type { EtcdLog } from '../../../src/consensus/etcd/etcd-log.ts'
import { Keys } from '../../../src/consensus/etcd/keys.ts'
import type { EtcdLogOptions } from '../../../src/consensus/etcd/options.ts'
import { encodeBatch, readHead } from '../../../src/consensus/etcd/values.ts'
import { LocalEtcd } from '../../../src/demo/local-databases/index.ts'
import { Recorder } from '../replica/recorder.ts'
import { eventually } from '../replica/replica-group.ts'
import { openClient, openLog } from './etcd-group.ts'

export const keys = new Keys('/test/')

/** An etcd of one member whose data directory can be copied. */
export interface CopyableEtcd {
  readonly url: string
  readonly client: EtcdClient
  /** Starts another etcd from a copy of the current data, as a restore would. */
  copy(): Promise<CopyableEtcd>
}

export async function startEtcd(fill: (directory: string) => void = () => {}): Promise<CopyableEtcd> {
  const directory = mkdtempSync(join(tmpdir(), 'concordat-etcd-'))
  fill(directory)
  // A single member can't lose an election, so the short timeout only speeds up its start.
  const settings = { 'data-dir': directory, 'heartbeat-interval': '10', 'election-timeout': '50' }
  const etcd = await LocalEtcd.start({ settings })
  onTestFinished(async () => {
    await etcd.members[0]!.kill()
    await etcd.stop()
    rmSync(directory, { recursive: true, force: true })
  })
  const { url, pid } = etcd.members[0]!
  const copyTo = (target: string): void => {
    process.kill(pid!, 'SIGSTOP')
    try {
      cpSync(directory, target, { recursive: true, filter: (path) => !path.endsWith('.tmp') })
    } finally {
      process.kill(pid!, 'SIGCONT')
    }
  }
  return { url, client: openClient(etcd), copy: () => startEtcd(copyTo) }
}

/** An address behind which the test can replace etcd. */
export interface EtcdProxy {
  readonly url: string
  /** Breaks all connections. New ones go to `etcd`, or fail without it. */
  switchTo(etcd: CopyableEtcd | undefined): void
}

export async function startProxy(first: CopyableEtcd): Promise<EtcdProxy> {
  let target: CopyableEtcd | undefined = first
  const sockets = new Set<Socket>()
  const server = createServer((near) => {
    if (target === undefined) return void near.destroy()
    const far = connect(Number(new URL(target.url).port), '127.0.0.1')
    for (const socket of [near, far]) {
      sockets.add(socket.setNoDelay())
      socket.on('error', () => {})
      socket.on('close', () => {
        near.destroy()
        far.destroy()
      })
    }
    near.pipe(far).pipe(near)
  })
  const switchTo = (etcd: CopyableEtcd | undefined): void => {
    target = etcd
    for (const socket of sockets) socket.destroy()
    sockets.clear()
  }
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    switchTo(undefined)
    server.close()
  })
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, switchTo }
}

/** Waits a minute instead of a second for etcd's answers. A repeated call would shift the revisions that tests compare. */
const clock: Clock = {
  ...systemClock,
  after: (delayMs, task) => systemClock.after(delayMs === 1_000 ? 60_000 : delayMs, task),
}

/** A running log, with what it applied and logged. */
export class TestNode {
  readonly log: EtcdLog
  readonly recorder = new Recorder()
  readonly errorLines: string[] = []
  failure: Error | undefined

  private constructor(id: number, url: string, more: Partial<EtcdLogOptions>) {
    const ignore = (): void => {}
    const error = (_: object, line: string): void => void this.errorLines.push(line)
    const onFatal = (failure: Error): void => {
      this.failure = failure
    }
    const logger = { debug: ignore, info: ignore, warn: ignore, error }
    this.log = openLog(id, { endpoints: [url], prefix: keys.prefix }, { clock, logger, onFatal, ...more })
  }

  static async start(id: number, at: { readonly url: string }, more: Partial<EtcdLogOptions> = {}): Promise<TestNode> {
    const node = new TestNode(id, at.url, more)
    onTestFinished(() => node.log.close())
    await node.log.start(node.recorder)
    return node
  }

  /** Waits until this node leads, then appends one batch for each payload. */
  async append(...payloads: string[]): Promise<void> {
    for (const payload of payloads) {
      await eventually('it accepts', () => this.log.propose(Buffer.from(payload)).kind === 'accepted')
      await this.applies(payload)
    }
  }

  async applies(payload: string): Promise<void> {
    await eventually(`it applies ${payload}`, () => {
      if (this.failure !== undefined) throw this.failure
      return this.recorder.applied.includes(payload)
    })
  }

  stops(): Promise<Error> {
    return eventually('it stops', () => this.failure)
  }
}

/** The value of a key; undefined if it does not exist. */
export async function readKey({ client }: CopyableEtcd, key: string): Promise<Buffer | undefined> {
  const { results } = await client.transact({ success: [{ kind: 'range', key }] })
  return results[0]!.keyValues[0]?.value
}

/** Leads and appends as earlier releases do, without a leadership id. */
export async function appendAsOldRelease(etcd: CopyableEtcd, ...payloads: string[]): Promise<void> {
  const term = 5
  const leader = JSON.stringify({ node: 9, address: '127.0.0.1:9' })
  await etcd.client.transact({
    compare: [{ key: keys.leader, target: 'createRevision', equals: 0 }],
    success: [{ kind: 'put', key: keys.leader, value: leader }],
  })
  for (const payload of payloads) {
    const index = readHead(await readKey(etcd, keys.head)).index + 1
    await etcd.client.transact({
      success: [
        { kind: 'put', key: keys.batch(index), value: encodeBatch(index, term, [Buffer.from(payload)]) },
        { kind: 'put', key: keys.head, value: JSON.stringify({ index, term }) },
      ],
    })
  }
}
