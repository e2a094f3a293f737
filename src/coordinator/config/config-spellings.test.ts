import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { homedir, hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { loadConfig } from './load-config.ts'

const directory = mkdtempSync(join(tmpdir(), 'cdt-spellings-'))
afterAll(() => rmSync(directory, { recursive: true }))

const good = `cluster: trips
node: 1
data: ./data
members:
  - { id: 1, address: 127.0.0.1:7400 }
`

function load(text: string | Buffer, environment: Record<string, string> = {}): ReturnType<typeof loadConfig> {
  const path = join(directory, 'concordat.yaml')
  writeFileSync(path, text)
  return loadConfig(path, [], environment)
}

function urlOf(url: string, kind = 'postgres'): string | undefined {
  return load(`${good}resources: [{ name: flights, kind: ${kind}, url: "\${URL}" }]\n`, { URL: url }).resources[0]?.url
}

const utf16 = Buffer.from(`\uFEFF${good.replaceAll('\n', '\r\n')}`, 'utf16le')
test.each([
  ['in UTF-16, as Windows saves it', utf16],
  ['in UTF-16 with the high byte first', Buffer.from(utf16).swap16()],
  ['with a byte-order mark and CRLF', `\uFEFF${good.replaceAll('\n', '\r\n')}`],
])('a file %s is read like any other', (_, text) => {
  expect(load(text)).toEqual(load(good))
})

test('numbers and switches may come from the environment, with the line break of an environment file behind them', () => {
  const text = `${good.replace('node: 1', `node: \${NODE}`)}join: \${JOIN}
raft: { heartbeatMs: "40" }
log: { level: "\${LEVEL:-warn}" }
resources: [{ name: hotels, kind: mysql, url: mysql://h/d, witness: "\${WITNESS}" }]
`
  const config = load(text, { NODE: '1\r', JOIN: 'false', LEVEL: '', WITNESS: 'true' })
  expect(config).toMatchObject({
    node: 1,
    join: false,
    raft: { heartbeatMs: 40 },
    log: { level: 'warn' },
    resources: [{ witness: true }],
  })
  expect(() => load(text, { NODE: 'one', JOIN: 'no', WITNESS: 'no' })).toThrow(/node: .*number/)
  expect(load(good.replace('trips', '007')).cluster).toBe('007')
})

test.each([
  ['250000', 250_000],
  ['250_000', 250_000],
  ['250000.0', 250_000],
  ['2.5e+05', 250_000],
  ['0x10', 16],
  ['010', 10],
])('%s is the same number in a file, in YAML 1.1 and in a variable', (written, keepCount) => {
  const text = (value: string): string => `${good}transactions: { keepCount: ${value} }\n`
  const variable = load(text(`"\${COUNT}"`), { COUNT: written })
  for (const config of [load(text(written)), load(`%YAML 1.1\n---\n${text(written)}`), variable])
    expect(config.transactions).toMatchObject({ keepCount })
})

test.each(['250.000', '1.000.000', '250,000', '250 000', "250'000", '1.00', '1:30', '5s'])(
  '%s is refused as a number, wherever it is written',
  (written) => {
    const advice = /digits only/
    const flag = { path: ['transactions', 'keepCount'], value: written, flag: '--keep-count' }
    expect(() => load(`${good}transactions:\n  keepCount: ${written}\n`)).toThrow(/:7:3: .*keepCount: .*digits only/)
    expect(() => load(`%YAML 1.1\n---\n${good}transactions: { keepCount: ${written} }\n`)).toThrow(advice)
    expect(() => load(`${good}stop: { waitMs: "\${WAIT}" }\n`, { WAIT: written })).toThrow(advice)
    expect(() => loadConfig(undefined, [flag], {})).toThrow(advice)
  },
)

test('a node’s id with a separator is refused in a map of hosts, and in members that are one string', () => {
  expect(() => load(good.replace('node: 1', `node: { "${hostname()}": 1.000 }`))).toThrow(/node: /)
  expect(() => load('cluster: a\nnode: 1\ndata: d\nmembers: 1.000=127.0.0.1:1\n')).toThrow(/members\[0\]\.id: /)
})

test.each([
  ['mariadb', 'mysql'],
  ['MariaDB', 'mysql'],
  ['PostgreSQL', 'postgres'],
])('the kind %s is %s', (written, kind) => {
  expect(load(`${good}resources: [{ name: a, kind: ${written}, url: "${kind}://h/d" }]\n`).resources).toMatchObject([
    { kind },
  ])
})

test('members may be one text, as their flag takes them', () => {
  const members = `\${MEMBERS}`
  const text = `cluster: trips\nnode: 1\ndata: d\nmembers: ${members}\n`
  expect(load(text, { MEMBERS: '1=10.0.0.1:7400, 2=10.0.0.2:7400' }).members).toEqual([
    { id: 1, address: '10.0.0.1:7400' },
    { id: 2, address: '10.0.0.2:7400' },
  ])
})

test('a path may begin with the home directory', () => {
  const config = load(
    `${good.replace('./data', '~/data')}tls: { key: ~/a.key, cert: /b.crt, ca: ca.crt }\naccess: {}\n`,
  )
  expect(config.data).toBe(join(homedir(), 'data'))
  expect(config.tls).toEqual({ key: join(homedir(), 'a.key'), cert: '/b.crt', ca: join(directory, 'ca.crt') })
})

test.each([
  [good.replace('./data', '$HOME/data'), /data: .*write \$\{HOME\}/],
  [good.replace('trips', `"\${CLUSTER-trips}"`), /cluster: .*write \$\{NAME\} or \$\{NAME:-default\}/],
  [good.replace('  - {', '\t- {'), /spaces, not with tabs/],
  [good.replace('cluster: ', 'cluster:\u00a0'), /no-break space/],
  [Buffer.from(good.replace('./data', './d\u00e4ta'), 'latin1'), /data: .*UTF-8/],
  [good.replace('cluster: trips', 'cluster:'), /cluster: has no value/],
])('what can not be understood says what to write instead (%#)', (text, words) => {
  expect(() => load(text)).toThrow(words)
})

test('every variable that is not set is named', () => {
  const text = good.replace('trips', `\${CLUSTER}`).replace('./data', `\${DATA}`)
  expect(() => load(text)).toThrow(/CLUSTER is not set.*DATA is not set/s)
})

const socket = '%2Fcloudsql%2Fapp%3Aeu%3Adb'
test.each([
  ['postgres', 'postgres://me:pw@/trips?host=/cloudsql/app:eu:db', `postgres://me:pw@${socket}/trips`],
  ['postgres', 'postgres://me:pw@localhost/trips?host=/cloudsql/app:eu:db', `postgres://me:pw@${socket}/trips`],
  [
    'postgres',
    'postgres://me:pw@/trips?unix_sock=/cloudsql/app:eu:db/.s.PGSQL.5432',
    `postgres://me:pw@${socket}/trips`,
  ],
  [
    'mysql',
    'mysql://me:pw@/trips?socketPath=/cloudsql/app:eu:db',
    'mysql://me:pw@localhost/trips?socketPath=%2Fcloudsql%2Fapp%3Aeu%3Adb',
  ],
  [
    'mysql',
    'mysql://me:pw@/trips?unix_socket=/run/my.sock',
    'mysql://me:pw@localhost/trips?socketPath=%2Frun%2Fmy.sock',
  ],
  [
    'postgres',
    'postgres://me:p#w/d?@x%@db/trips?sslmode=require',
    'postgres://me:p%23w%2Fd%3F%40x%25@db/trips?sslmode=require',
  ],
  ['mysql', 'mysql://me:1/2@db:3307/trips', 'mysql://me:1%2F2@db:3307/trips'],
  [
    'postgres',
    'postgres://me:p%40w@db/trips?application_name=a@b',
    'postgres://me:p%40w@db/trips?application_name=a@b',
  ],
  [
    'mysql',
    'mysql://me:pw@db:25060/trips?ssl-mode=REQUIRED',
    'mysql://me:pw@db:25060/trips?ssl=%7B%22rejectUnauthorized%22%3Afalse%7D',
  ],
])('a %s URL is understood as clouds and people write it: %s', (kind, written, understood) => {
  expect(urlOf(written, kind)).toBe(understood)
})

test('a URL that can not be understood is refused without its password', () => {
  expect(() => urlOf('me:hush@db/trips')).toThrow(/url: expected a connection URL such as postgres:/)
  expect(() => urlOf('me:hush@db/trips')).not.toThrow(/hush/)
})
