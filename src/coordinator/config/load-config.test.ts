import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { ConfigError } from '../../base/errors.ts'
import { loadConfig } from './load-config.ts'

const directory = mkdtempSync(join(tmpdir(), 'cdt-config-'))
afterAll(() => rmSync(directory, { recursive: true }))

function file(text: string): string {
  const path = join(directory, 'concordat.yaml')
  writeFileSync(path, text)
  return path
}

function mistakeIn(text: string, environment: Record<string, string> = {}): string {
  try {
    loadConfig(file(text), [], environment)
  } catch (error) {
    if (error instanceof ConfigError) return error.message
    throw error
  }
  throw new Error('the configuration was accepted')
}

const good = `cluster: trips
node: 1
data: ./data
members:
  - { id: 1, address: 127.0.0.1:7400 }
`

test('a short configuration is filled with the defaults, and its paths are relative to the file', () => {
  const config = loadConfig(file(good))
  expect(config).toMatchObject({
    cluster: 'trips',
    node: 1,
    data: join(directory, 'data'),
    raft: { heartbeatMs: 100, electionTimeoutMs: 300 },
    resolver: { scanMs: 5_000, graceMs: 1_000 },
  })
})

test('an unknown key is refused with file, line and key', () => {
  const message = mistakeIn(`${good}raft:\n  heartbeatMS: 50\n`)
  expect(message).toContain('concordat.yaml:7:3: raft.heartbeatMS: is an unknown key')
})

test('a wrong type is refused with file, line and key', () => {
  const message = mistakeIn(good.replace('node: 1', 'node: one'))
  expect(message).toMatch(/concordat\.yaml:2:1: node: .*number/)
})

test('every mistake is named, not only the first', () => {
  const message = mistakeIn('cluster: "no spaces here"\nnode: 0\nmembers: []\n')
  expect(message).toMatch(/cluster: .*cluster id/)
  expect(message).toMatch(/node: .*node id/)
  expect(message).toMatch(/data: /)
  expect(message).toMatch(/members: /)
})

test('a node that is not among the members is refused', () => {
  expect(mistakeIn(good.replace('node: 1', 'node: 2'))).toContain('node 2 is missing')
})

test('one file for all machines has the node numbers by host name', () => {
  const shared = good.replace('node: 1', `node: { ${hostname()}: 1, another: 2 }`)
  expect(loadConfig(file(shared)).node).toBe(1)
  const message = mistakeIn(good.replace('node: 1', 'node: { one: 1, another: 2 }'))
  expect(message).toContain(`node: has numbers for one, another, and this machine is called ${hostname()}`)
})

test('a member that is named twice is refused', () => {
  expect(mistakeIn(`${good}  - { id: 1, address: 127.0.0.1:7401 }\n`)).toContain('1 is listed twice')
})

test('secrets come from the environment, and a missing one is named with its place, without any value', () => {
  const text = `${good}resources:\n  - { name: flights, kind: postgres, url: "\${FLIGHTS_URL}" }\n`
  expect(mistakeIn(text)).toMatch(/:7:\d+: resources\[0\]\.url: the environment variable FLIGHTS_URL is not set/)
  const config = loadConfig(file(text), [], { FLIGHTS_URL: 'postgres://u:p@127.0.0.1/flights' })
  expect(config.resources[0]?.url).toBe('postgres://u:p@127.0.0.1/flights')
})

test('flags override the file, and a mistake in a flag names the flag', () => {
  const override = { path: ['raft', 'heartbeatMs'], value: 20, flag: '--heartbeat-ms' }
  expect(loadConfig(file(good), [override]).raft.heartbeatMs).toBe(20)
  expect(() => loadConfig(file(good), [{ ...override, value: 'soon' }])).toThrow(/--heartbeat-ms: raft\.heartbeatMs/)
})

test('a file that is not YAML is refused with the line', () => {
  expect(mistakeIn('cluster: [trips\nnode: 1\n')).toMatch(/concordat\.yaml:2:1: /)
})

test('a file that sets only a short election timeout gets heartbeats that suit it', () => {
  const raft = (electionTimeoutMs: number) =>
    loadConfig(file(`${good}raft: { electionTimeoutMs: ${electionTimeoutMs} }\n`)).raft
  expect(raft(150)).toEqual({ heartbeatMs: 50, electionTimeoutMs: 150 })
  expect(raft(3_000)).toEqual({ heartbeatMs: 100, electionTimeoutMs: 3_000 })
})

test('files of the log that are too small for the largest entry are refused', () => {
  expect(mistakeIn(`${good}raft: { segmentBytes: 16 }\n`)).toContain(
    'raft.segmentBytes: expected at least 4194304 (4 MiB)',
  )
})

test('a key that is missing is called missing', () => {
  expect(mistakeIn(good.replace('cluster: trips\n', ''))).toMatch(
    /concordat\.yaml: cluster: is missing.*expected: string/,
  )
})

test('a missing file is refused with what to do', () => {
  expect(() => loadConfig(join(directory, 'absent.yaml'))).toThrow(/can't be read .* check the path/)
})

test('a node that joins needs a member to turn to, and a place to listen', () => {
  const joining = `${good.replace('node: 1', 'node: 4')}join: true\n`
  expect(mistakeIn(joining)).toMatch(/listen: is missing; a node that joins and is not in members/)
  expect(loadConfig(file(`${joining}listen: 127.0.0.1:7404\n`))).toMatchObject({ node: 4, join: true })
  expect(mistakeIn(`${good}join: true\n`)).toMatch(/members: a node that joins needs the address of an existing member/)
  expect(mistakeIn(good.replace('node: 1', 'node: 4'))).toMatch(/node 4 is missing/)
  expect(loadConfig(file(good)).join).toBe(false)
})

test('services are named alone, or with their URLs; the certificate authority is relative to the file', () => {
  const text = `${good}participants:
  - mail
  - { name: payments, url: "https://payments.internal:8443/concordat/", secret: "\${SECRET}", ca: ./ca.pem }
  - { name: hotels, url: ["http://127.0.0.1:8081", "http://[::1]:8082/x"], token: 0123456789abcdef, timeoutMs: 900 }
`
  const { participants } = loadConfig(file(text), [], { SECRET: 'sixteen letters!' })
  expect(participants).toEqual([
    { name: 'mail', url: [], plainHttp: false, timeoutMs: 5_000, concurrency: 32 },
    {
      name: 'payments',
      url: ['https://payments.internal:8443/concordat'],
      secret: 'sixteen letters!',
      ca: join(directory, 'ca.pem'),
      plainHttp: false,
      timeoutMs: 5_000,
      concurrency: 32,
    },
    {
      name: 'hotels',
      url: ['http://127.0.0.1:8081', 'http://[::1]:8082/x'],
      token: '0123456789abcdef',
      plainHttp: false,
      timeoutMs: 900,
      concurrency: 32,
    },
  ])
})

test.each([
  ['{ name: mail, url: "http://10.0.0.5:80" }', /url: without TLS a service must be on loopback/],
  ['{ name: mail, url: "https://10.0.0.5" }', /url: .*needs a secret or a token/],
  ['{ name: mail, url: ["http://localhost", "http://mail"], plainHttp: true }', /url: .*needs a secret or a token/],
  ['{ name: mail, url: "https://user:word@10.0.0.5" }', /url\[0\]: expected a URL such as .* without user/],
  ['{ name: mail, url: "https://10.0.0.5/?a=b" }', /url\[0\]: expected a URL/],
  ['{ name: mail, url: "ftp://10.0.0.5" }', /url\[0\]: expected a URL/],
  ['{ name: mail, url: "nowhere" }', /url\[0\]: expected a URL/],
  ['{ name: mail, url: ["http://localhost", "http://localhost/"] }', /url: lists the same URL twice/],
  ['{ name: mail, secret: "sixteen letters!" }', /secret: is only for services with a url/],
  ['{ name: mail, url: "http://localhost", secret: short }', /secret: a secret has at least 16/],
  ['{ name: mail, url: "http://localhost", secret: sixteen-letters!, token: sixteen-letters- }', /not both/],
  ['{ name: mail, url: "http://localhost", ca: ca.pem }', /ca: is only for https/],
  ['{ name: mail, url: "http://localhost", timeoutMs: 70000 }', /timeoutMs/],
  ['{ name: mail, urls: "http://localhost" }', /urls: is an unknown key/],
  ['{ name: mail, certificateNames: mail-1 }', /certificateNames: needs mutual TLS/],
  ['a service', /participants\[0\].name: expected 1 to 64/],
])('a service that is configured as %s is refused', (participant, words) => {
  expect(mistakeIn(`${good}participants:\n  - ${participant}\n`)).toMatch(words)
})

test('a service may not have the name of a database, nor be named twice', () => {
  const text = `${good}resources:\n  - { name: mail, kind: postgres, url: "postgres://h/d" }\nparticipants: [mail, sms, sms]\n`
  expect(mistakeIn(text)).toMatch(/mail is already the name of a database/)
  expect(mistakeIn(text)).toMatch(/sms is listed twice/)
})

test('plain HTTP to other machines is there for who asks for it', () => {
  const text = `${good}participants:\n  - { name: mail, url: "http://mail:8080", plainHttp: true, token: 0123456789abcdef }\n`
  expect(loadConfig(file(text)).participants[0]?.url).toEqual(['http://mail:8080'])
})

test('a log in etcd needs its endpoints, and no data directory; its keys mean nothing without it', () => {
  const onEtcd = good.replace('data: ./data\n', '')
  const log = 'log:\n  kind: etcd\n  endpoints: http://127.0.0.1:2379,http://127.0.0.1:2380\n'
  expect(loadConfig(file(`${onEtcd}${log}`)).log).toMatchObject({
    kind: 'etcd',
    endpoints: ['http://127.0.0.1:2379', 'http://127.0.0.1:2380'],
  })
  expect(mistakeIn(`${onEtcd}log:\n  kind: etcd\n`)).toMatch(/log\.endpoints: is missing; expected the URL/)
  expect(mistakeIn(`${onEtcd}log:\n  kind: etcd\n  endpoints: [127.0.0.1:2379]\n`)).toContain('expected the URL')
  expect(mistakeIn(`${good}log:\n  prefix: /trips/\n`)).toContain('log.prefix: belongs to a log in etcd')
  expect(mistakeIn(onEtcd)).toMatch(/data: is missing/)
  const tls = loadConfig(file(`${onEtcd}${log.replaceAll('http:', 'https:')}  tls: { ca: ./etcd.crt }\n`)).log.tls
  expect(tls?.ca).toBe(join(directory, 'etcd.crt'))
})

test('etcd on another machine needs https, or plainHttp', () => {
  const log = `${good}log:\n  kind: etcd\n  endpoints: [http://127.0.0.1:2379, http://10.0.1.2:2379]\n`
  expect(mistakeIn(log)).toMatch(/log\.endpoints: .*10\.0\.1\.2.*log\.plainHttp/)
  expect(loadConfig(file(`${log}  plainHttp: true\n`)).log.endpoints).toHaveLength(2)
})

test('mutual TLS needs access rules, which name the coordinators if there are several, or a gateway', () => {
  const tls = 'tls: { key: k, cert: c, ca: a }\n'
  expect(mistakeIn(`${good}${tls}`)).toMatch(/access: is missing/)
  const rules = `${tls}access: { operator: anna }\n`
  expect(loadConfig(file(`${good}${rules}`)).access).toMatchObject({ operator: ['anna'] })
  for (const more of ['  - { id: 2, address: 127.0.0.1:7401 }\n', 'http: { listen: 127.0.0.1:7480 }\n'])
    expect(mistakeIn(`${good}${more}${rules}`)).toMatch(/access\.coordinator: is missing/)
})

test('a malformed address of the gateway is named with its line, beside the other mistakes', () => {
  const message = mistakeIn(`${good}http: { listen: '7480' }\nresolver: { scanMs: 0 }\n`)
  expect(message).toMatch(/:6:9: http\.listen: expected host:port/)
  expect(message).toContain('resolver.scanMs')
})

const BOMB = Array.from({ length: 8 }, (_, at) => `k${at + 1}: &k${at + 1} [${Array(9).fill(`*k${at}`)}]`).join('\n')

test.each([
  ['an unquoted wildcard', 'access:\n  operator: [anna, *.ops.example.com]', /yaml:7:20: .*alias.*quotes/],
  ['a lone wildcard', 'access:\n  viewer: *', /yaml:7:\d+: .*quotes/],
  ['an alias inside its anchor', 'participants: &all [*all]', /yaml:6:21: .*itself/],
  ['aliases that multiply', `k0: &k0 [x]\n${BOMB}`, /yaml: .*alias/],
  ['a value that YAML takes for a tag', 'listen: !secret 127.0.0.1:1', /yaml:6:9: .*quotes/],
  ['a list as a key', '[a, b]: 1', /yaml:6:1: .*key/],
  ['deep nesting', `x: ${'['.repeat(20_000)}${']'.repeat(20_000)}`, /yaml:6:\d+: /],
  ['a second document', '---\nnode: 2', /yaml:6:1: .*---/],
  ['the key __proto__', '__proto__: { join: true }', /yaml:6:1: .*unknown key/],
  ['more than 4 MiB', `# ${'x'.repeat(5 * 1024 * 1024)}`, /yaml.*4 MiB/],
])('a file with %s is refused with its name and the place', (_, text, message) => {
  expect(mistakeIn(`${good}${text}\n`)).toMatch(message)
})

test('a syntax error does not quote the file, which may contain passwords', () => {
  const message = mistakeIn(`${good}resources:\n  - { name: a, url: "postgres://u:hunter2@db/a" kind: postgres }\n`)
  expect(message).toMatch(/yaml:7:\d+: /)
  expect(message).not.toContain('hunter2')
})

test('lines may end with a carriage return alone', () => {
  expect(loadConfig(file(good.replaceAll('\n', '\r'))).cluster).toBe('trips')
})

test('a flag sets a key below an empty value or an alias, and does not hide a wrong value', () => {
  const flag = [{ path: ['http', 'listen'], value: '127.0.0.1:2', flag: '--http' }]
  expect(loadConfig(file(`${good}http:\n`), flag).http?.listen).toBe('127.0.0.1:2')
  expect(loadConfig(file(`${good}metrics: &port { listen: 127.0.0.1:1 }\nhttp: *port\n`), flag)).toMatchObject({
    metrics: { listen: '127.0.0.1:1' },
    http: { listen: '127.0.0.1:2' },
  })
  expect(() => loadConfig(file(`${good}http: yes\n`), flag)).toThrow(/yaml:6:1: http: /)
})
