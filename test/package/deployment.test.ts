import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { devNull, hostname } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { programOf } from '../../scripts/lib/needs.ts'
import { loadConfig } from '../../src/coordinator/config/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'

const read = (name: string): string => readFileSync(join(root, 'examples/deployment', name), 'utf8')
const DATABASES = { FLIGHTS_URL: 'postgres://u:p@flights/f', HOTELS_URL: 'postgres://u:p@hotels/h' }

test('the compose file runs each coordinator that its configuration names', () => {
  const { services } = parse(read('compose.yaml'), { merge: true })
  const file = join(root, 'examples/deployment/concordat.yaml')
  for (const number of [1, 2, 3]) {
    const { NODE } = services[`node${number}`].environment
    const { node, members } = loadConfig(file, [], { ...DATABASES, NODE: String(NODE) })
    expect(node).toBe(number)
    expect(members.map(({ address }) => address)).toEqual(['node1:7400', 'node2:7400', 'node3:7400'])
  }
})

test('the coordinator whose console the compose file publishes has a certificate for localhost', () => {
  expect(parse(read('compose.yaml')).services.certificates.command).toContain('node1=node1,localhost')
})

test('the manifests for Kubernetes have a valid configuration, with a member for each pod', () => {
  const manifests = parseAllDocuments(read('kubernetes.yaml')).map((each) => each.toJS())
  const { replicas, ordinals, serviceName } = manifests.find(({ kind }) => kind === 'StatefulSet').spec
  const text: string = manifests.find(({ kind }) => kind === 'ConfigMap').data['concordat.yaml']
  const folder = testFolder()
  const file = join(folder, 'concordat.yaml')
  for (let ordinal = ordinals.start; ordinal < ordinals.start + replicas; ordinal++) {
    const pod = `concordat-${ordinal}`
    writeFileSync(file, text.replaceAll(`${pod}: `, `${hostname()}: `))
    const { node, members } = loadConfig(file, [], { ...DATABASES, HOSTNAME: pod })
    expect(members.find(({ id }) => id === node)?.address).toBe(`${pod}.${serviceName}:7400`)
  }
})

test('certificates and gateways on Kubernetes have the names that callers in another namespace use', {
  tags: ['linux'],
}, () => {
  const folder = testFolder()
  const commands = /^# {3}ns=default[\s\S]*?^# {3}concordat certificates .*$/m.exec(read('kubernetes.yaml'))![0]
  const script = `concordat() { "$NODE" "$PROGRAM" "$@"; }\n${commands.replace(/^# +/gm, '').replace('=default', '=bank')}`
  execFileSync('sh', ['-ec', script], { cwd: folder, env: { NODE: process.execPath, PROGRAM: program() } })
  const manifests = parseAllDocuments(read('kubernetes.yaml')).map((each) => each.toJS())
  const text: string = manifests.find(({ kind }) => kind === 'ConfigMap').data['concordat.yaml']
  const file = join(folder, 'concordat.yaml')
  for (const pod of ['concordat-1', 'concordat-2', 'concordat-3']) {
    writeFileSync(file, text.replaceAll(`${pod}: `, `${hostname()}: `))
    const { http, members } = loadConfig(file, [], { ...DATABASES, HOSTNAME: pod, NAMESPACE: 'bank' })
    const known = [...http!.names, ...members.map(({ address }) => address.split(':')[0])]
    const certificate = new X509Certificate(readFileSync(join(folder, 'tls', `${pod}.crt`)))
    for (const host of ['concordat', `${pod}.concordat`]) {
      for (const name of ['', '.bank', '.bank.svc', '.bank.svc.cluster.local'].map((domain) => host + domain))
        expect([certificate.checkHost(name), known.includes(name)]).toEqual([name, true])
    }
  }
  const { containers, topologySpreadConstraints } = manifests.find(({ kind }) => kind === 'StatefulSet').spec.template
    .spec
  expect(containers[0].env).toMatchObject([{ name: 'NAMESPACE' }])
  expect(topologySpreadConstraints).toMatchObject([{ nodeTaintsPolicy: 'Honor' }])
})

test('the Helm chart renders the manifests', { tags: ['slow', 'helm'] }, () => {
  const folder = join(root, 'examples/deployment/chart')
  const rendered = execFileSync(
    programOf('helm'),
    ['template', 'concordat', folder, '--kube-version', '1.31.0', '--kubeconfig', devNull],
    {
      encoding: 'utf8',
      env: { HOME: testFolder() },
    },
  )
  const asValues = (text: string): unknown[] => parseAllDocuments(text).map((each) => each.toJS())
  // Helm puts them into the order of their installation.
  const byKind = (a: { kind: string }, b: { kind: string }): number => a.kind.localeCompare(b.kind)
  expect(asValues(rendered).sort(byKind as never)).toEqual(asValues(read('kubernetes.yaml')).sort(byKind as never))
})
