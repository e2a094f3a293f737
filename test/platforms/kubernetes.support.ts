import { execFile } from 'node:child_process'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { programOf } from '../../scripts/lib/needs.ts'
import { DatabaseProcess } from '../../src/demo/local-databases/database-process.ts'
import { freePorts, LocalEtcd } from '../../src/demo/local-databases/index.ts'
import { enterWorkspace, leaveWorkspace } from '../../src/demo/local-databases/workspace.ts'
import { until } from '../support/waiting.support.ts'

const HOST = '127.0.0.1'
const CONTROLLERS = ['statefulset', 'serviceaccount', 'persistentvolume-binder', 'garbagecollector']

/** The control plane of a private Kubernetes cluster. It has no nodes, so pods are created and admitted but never run. */
export class ControlPlane {
  readonly #folder = enterWorkspace().folder()
  readonly #kubeconfig = join(this.#folder, 'kubeconfig')
  /** The API server creates it. */
  readonly #certificate = join(this.#folder, 'apiserver.crt')
  readonly #token = randomBytes(16).toString('hex')
  readonly #processes: DatabaseProcess[] = []
  #etcd: LocalEtcd | undefined
  #url = ''

  async start(): Promise<void> {
    // Nothing here outlives a crash, and a busy disk would exceed the API server's timeouts.
    this.#etcd = await LocalEtcd.start({ settings: { 'unsafe-no-fsync': 'true' } })
    const [port] = await freePorts(1)
    this.#url = `https://${HOST}:${port}`
    this.#writeKubeconfig()
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const key = this.write('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }).toString())
    await this.#serve('kube-apiserver', 'Serving securely', {
      'etcd-servers': this.#etcd.endpoints.join(),
      'bind-address': HOST,
      'advertise-address': HOST,
      'secure-port': String(port),
      // The default reconciler refuses a loopback address.
      'endpoint-reconciler-type': 'none',
      'cert-dir': this.#folder,
      'token-auth-file': this.write('tokens.csv', `${this.#token},admin,admin,system:masters\n`),
      'authorization-mode': 'RBAC',
      'service-account-issuer': this.#url,
      'service-account-key-file': key,
      'service-account-signing-key-file': key,
      'service-cluster-ip-range': '10.0.0.0/24',
    })
    await until('the API server is ready', async () => (await this.#get('/readyz')).status === 200)
    await this.#serve('kube-controller-manager', 'Started controller', {
      kubeconfig: this.#kubeconfig,
      'secure-port': '0',
      'leader-elect': 'false',
      controllers: CONTROLLERS.join(),
      'flex-volume-plugin-dir': join(this.#folder, 'plugins'),
    })
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((each) => each.kill()))
    await this.#etcd?.stop()
    rmSync(this.#folder, { recursive: true, force: true })
    leaveWorkspace()
  }

  /** Writes a file that is removed with the cluster. @returns its path */
  write(name: string, content: string): string {
    const path = join(this.#folder, name)
    writeFileSync(path, content)
    return path
  }

  /** The object or list at a path of the API; undefined if there is none. */
  async read<T>(path: string): Promise<T | undefined> {
    const { status, body } = await this.#get(path)
    if (status === 404) return undefined
    if (status !== 200) throw new Error(`GET ${path} failed with status ${status}: ${body}`)
    return JSON.parse(body) as T
  }

  create(...items: readonly object[]): Promise<string> {
    const file = this.write('objects.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    return this.#run(kubernetesProgram('kubectl'), ['create', '--filename', file])
  }

  helm(...args: readonly string[]): Promise<string> {
    return this.#run(programOf('helm'), args)
  }

  /** Runs a command line that begins with `kubectl`. */
  kubectl(line: string): Promise<string> {
    const script = `kubectl() { "$0" "$@" --kubeconfig "$KUBECONFIG"; }\n${line}`
    return this.#execute('/bin/sh', ['-ec', script, kubernetesProgram('kubectl')])
  }

  #run(program: string, args: readonly string[]): Promise<string> {
    return this.#execute(program, [...args, '--kubeconfig', this.#kubeconfig])
  }

  async #execute(program: string, args: readonly string[]): Promise<string> {
    const env = { HOME: this.#folder, KUBECONFIG: this.#kubeconfig }
    return (await promisify(execFile)(program, args, { env })).stdout
  }

  #get(path: string): Promise<{ status: number | undefined; body: string }> {
    const options = { ca: readFileSync(this.#certificate), headers: { authorization: `Bearer ${this.#token}` } }
    return new Promise((resolve, reject) => {
      get(this.#url + path, { ...options, agent: false }, (response) => {
        text(response).then((body) => resolve({ status: response.statusCode, body }), reject)
      }).on('error', reject)
    })
  }

  async #serve(name: string, readyText: string, flags: Readonly<Record<string, string>>): Promise<void> {
    const started = await DatabaseProcess.start({
      program: kubernetesProgram(name),
      args: Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
      account: {},
      folder: this.#folder,
      readyText,
      stopSignal: 'SIGTERM',
      orphanSignal: 'KILL',
    })
    this.#processes.push(started)
  }

  #writeKubeconfig(): void {
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster: { server: this.#url, 'certificate-authority': this.#certificate } }],
      users: [{ name: 'admin', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
      'current-context': 'test',
    }
    writeFileSync(this.#kubeconfig, JSON.stringify(config), { mode: 0o600 })
  }
}

function kubernetesProgram(name: string): string {
  return join(dirname(programOf('kubernetes')), name)
}
