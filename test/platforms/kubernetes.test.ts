import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { PREVIOUS_RELEASE } from '../../scripts/lib/releases.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { ControlPlane } from './kubernetes.support.ts'

const CHART_PATH = 'examples/deployment/chart'
const CHART = join(root, CHART_PATH)
const PODS = ['concordat-1', 'concordat-2', 'concordat-3']
const OWN_PODS = { matchLabels: { app: 'concordat' } }

interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string }
  readonly spec: { readonly containers: readonly { readonly image: string }[] }
}

interface Claim {
  readonly metadata: { readonly uid: string }
  readonly spec: { readonly resources: { readonly requests: { readonly storage: string } } }
  readonly status: { readonly phase: string }
}

interface StatefulSet {
  readonly spec: { readonly volumeClaimTemplates: readonly Claim[] }
  readonly status: { readonly updatedReplicas?: number }
}

const sizeOf = (claim: Claim): string => claim.spec.resources.requests.storage

let cluster: ControlPlane

/** A release named `concordat`, in its own namespace that enforces the `restricted` Pod Security Standard. */
class Release {
  readonly #namespace: string

  private constructor(namespace: string) {
    this.#namespace = namespace
  }

  static async install(namespace: string, chart: string, values: object = {}): Promise<Release> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    await cluster.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace, labels } })
    // Without it, no pod is admitted.
    await until('there is a service account', () =>
      cluster.read(`/api/v1/namespaces/${namespace}/serviceaccounts/default`),
    )
    const release = new Release(namespace)
    await release.#helm('install', chart, values)
    return release
  }

  /** Upgrades to the current chart. @returns Helm's output, which ends with the chart's notes */
  upgrade(values: object, ...flags: readonly string[]): Promise<string> {
    return this.#helm('upgrade', CHART, values, ...flags)
  }

  async statefulSet(): Promise<StatefulSet> {
    return (await cluster.read<StatefulSet>(`/apis/apps/v1/namespaces/${this.#namespace}/statefulsets/concordat`))!
  }

  /** Waits until there are three pods. */
  pods(): Promise<Pod[]> {
    return until('there are three pods', async () => {
      const pods = await this.#list<Pod>('pods')
      return pods.length === PODS.length && pods
    })
  }

  /** Waits until the last pod has this image. A rolling update stops there, because that pod never becomes ready. */
  replacedPod(image: string): Promise<Pod> {
    return until(`a pod has the image ${image}`, async () =>
      (await this.pods()).find(({ spec }) => spec.containers[0]?.image === image),
    )
  }

  claims(): Promise<Claim[]> {
    return this.#list<Claim>('persistentvolumeclaims')
  }

  async #list<T>(resource: string): Promise<T[]> {
    return (await cluster.read<{ items: T[] }>(`/api/v1/namespaces/${this.#namespace}/${resource}`))!.items
  }

  #helm(command: string, chart: string, values: object, ...flags: readonly string[]): Promise<string> {
    const file = cluster.write('values.json', JSON.stringify(values))
    return cluster.helm(command, 'concordat', chart, '--namespace', this.#namespace, '--values', file, ...flags)
  }
}

/** Creates a storage class that allows expansion, and a volume for each pod. */
async function createVolumes(storageClassName: string): Promise<void> {
  const driver = 'disks.example.com'
  const storageClass = { provisioner: driver, allowVolumeExpansion: true, metadata: { name: storageClassName } }
  const spec = { storageClassName, capacity: { storage: '5Gi' }, accessModes: ['ReadWriteOncePod'] }
  await cluster.create(
    { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', ...storageClass },
    ...PODS.map((name) => ({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name },
      spec: { ...spec, csi: { driver, volumeHandle: name } },
    })),
  )
}

describe('the Helm chart on a Kubernetes API server', { tags: ['long', 'kubernetes', 'helm', 'etcd'] }, () => {
  beforeAll(() => {
    cluster = new ControlPlane()
    return cluster.start()
  })
  afterAll(() => cluster.stop())

  test('the restricted policy admits its pods before and after an upgrade, and refuses an ordinary pod', async () => {
    const release = await Release.install('admission', CHART)
    expect((await release.pods()).map(({ metadata }) => metadata.name)).toEqual(PODS)
    expect((await release.claims()).map(sizeOf)).toEqual(['5Gi', '5Gi', '5Gi'])

    const metadata = { name: 'ordinary', namespace: 'admission' }
    const spec = { containers: [{ name: 'concordat', image: 'concordat' }] }
    await expect(cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata, spec })).rejects.toThrow(
      'violates PodSecurity "restricted:latest"',
    )

    expect(await release.upgrade({ image: 'concordat:next' })).not.toContain('WARNING')
    expect((await release.replacedPod('concordat:next')).metadata.name).toBe('concordat-3')
  })

  test('its pods have the pull secrets, node selector, tolerations and topology spread of the values', async () => {
    const zones = { maxSkew: 1, topologyKey: 'topology.kubernetes.io/zone', whenUnsatisfiable: 'DoNotSchedule' }
    const racks = { ...zones, topologyKey: 'rack', labelSelector: { matchLabels: { tier: 'storage' } } }
    const toleration = { key: 'dedicated', operator: 'Equal', value: 'concordat', effect: 'NoSchedule' }
    const placement = { imagePullSecrets: [{ name: 'registry' }], nodeSelector: { disk: 'ssd' } }
    const values = { ...placement, tolerations: [toleration], topologySpreadConstraints: [zones, racks] }
    const release = await Release.install('placement', CHART, values)
    for (const { spec } of await release.pods()) {
      expect(spec).toMatchObject({
        ...placement,
        // Kubernetes adds two of its own.
        tolerations: expect.arrayContaining([toleration]),
        topologySpreadConstraints: [{ ...zones, labelSelector: OWN_PODS }, racks],
      })
    }
  })

  test('an upgrade that changes `storage` succeeds, and prints commands that resize the volumes', async () => {
    await createVolumes('expandable')
    const values = { storageClass: 'expandable', storage: '8Gi' }
    const release = await Release.install('resizing', CHART, { ...values, storage: '5Gi' })
    const uids = async () =>
      [...(await release.pods()), ...(await release.claims())].map(({ metadata }) => metadata.uid)
    const before = await uids()
    await until('the claims are bound', async () =>
      (await release.claims()).every(({ status }) => status.phase === 'Bound'),
    )

    const notes = await release.upgrade(values)
    expect(notes).toContain('WARNING: storage is 8Gi, but the StatefulSet keeps its volume size of 5Gi')
    expect((await release.claims()).map(sizeOf)).toEqual(['5Gi', '5Gi', '5Gi'])

    for (const [line] of notes.matchAll(/^ +kubectl .*/gm)) await cluster.kubectl(line)
    expect(await release.upgrade(values)).not.toContain('WARNING')
    expect((await release.claims()).map(sizeOf)).toEqual(['8Gi', '8Gi', '8Gi'])
    expect((await release.statefulSet()).spec.volumeClaimTemplates.map(sizeOf)).toEqual(['8Gi'])
    await until(
      'the new StatefulSet has its pods',
      async () => (await release.statefulSet()).status.updatedReplicas === 3,
    )
    expect(await uids()).toEqual(before)
  })

  test('an upgrade that changes `storageClass` succeeds, and warns that the old class remains', async () => {
    const release = await Release.install('classes', CHART)
    const before = await release.statefulSet()
    expect(await release.upgrade({ storageClass: 'fast' })).toContain('WARNING: storageClass is "fast", but')
    expect((await release.statefulSet()).spec).toEqual(before.spec)
  })

  test("the previous release's chart upgrades with its own values", { tags: ['previous-release'] }, async () => {
    const folder = testFolder()
    const archive = execFileSync('git', ['archive', PREVIOUS_RELEASE, CHART_PATH], { cwd: root })
    execFileSync('tar', ['-xf', '-'], { cwd: folder, input: archive })
    const release = await Release.install('previous', join(folder, CHART_PATH))
    await release.pods()

    // With this flag, Helm ignores the defaults of the new chart.
    const notes = await release.upgrade({ image: 'concordat:next', storage: '8Gi' }, '--reuse-values')
    expect(notes).toContain('WARNING: storage is 8Gi')
    expect((await release.replacedPod('concordat:next')).spec).toMatchObject({
      topologySpreadConstraints: [{ topologyKey: 'kubernetes.io/hostname', labelSelector: OWN_PODS }],
    })
  })
})
