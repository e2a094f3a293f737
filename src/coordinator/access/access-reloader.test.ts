import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { Clock } from '../../base/index.ts'
import { loadConfig } from '../config/load-config.ts'
import { AccessReloader } from './access-reloader.ts'

const PLAIN = 'cluster: trips\nnode: 1\ndata: /data\nmembers: [{ id: 1, address: "127.0.0.1:7400" }]\n'
const BASE = `${PLAIN}tls: { key: /k, cert: /c, ca: /a }\n`
const BOTH = `${BASE}access:\n  operator: [anna, ben]\n`
const ANNA = `${BASE}access:\n  operator: [anna]\n`

/** A file as Kubernetes mounts it from a ConfigMap: behind a link to a directory, which an update replaces. */
function start(text: string) {
  const directory = mkdtempSync(join(tmpdir(), 'cdt-reload-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'concordat.yaml')
  let versions = 0
  const publish = (content: string): void => {
    const version = `..${++versions}`
    mkdirSync(join(directory, version))
    writeFileSync(join(directory, version, 'concordat.yaml'), content)
    symlinkSync(version, join(directory, '..next'))
    renameSync(join(directory, '..next'), join(directory, '..data'))
  }
  publish(text)
  symlinkSync('..data/concordat.yaml', file)
  const applied: unknown[] = []
  const lines: string[] = []
  const at = (level: string) => (_: object, message: string) => void lines.push(`${level}: ${message}`)
  const reloader = new AccessReloader({
    file,
    config: loadConfig(file),
    load: () => loadConfig(file),
    apply: (access) => void applied.push(access),
    clock: { every: () => ({}) } as unknown as Clock,
    logger: { debug() {}, info: at('info'), warn: at('warn'), error: at('error') },
  })
  const settle = async (): Promise<void> => {
    for (let polls = 0; polls < 4; polls++) await reloader.poll()
  }
  return { file, publish, reloader, settle, applied, lines }
}

test('an updated ConfigMap is applied once, also if it changed while the coordinator started', async () => {
  const { publish, settle, applied, lines } = start(BOTH)
  publish(ANNA)
  await settle()
  publish(BOTH)
  await settle()
  expect(applied).toMatchObject([{ operator: ['anna'] }, { operator: ['anna', 'ben'] }])
  expect(lines).toEqual(Array(2).fill(expect.stringMatching(/^info: .*new access rules/)))
})

test('a file that is still being written is not applied', async () => {
  const { file, reloader, settle, applied, lines } = start(`${ANNA}  revoked: [1f]\n`)
  await settle()
  writeFileSync(file, ANNA)
  await reloader.poll()
  writeFileSync(file, `${ANNA}  revoked: [1f, 2f]\n`)
  await settle()
  expect(applied).toMatchObject([{ revoked: ['1F', '2F'] }])
  expect(lines).toHaveLength(1)
})

test.each([
  ['is empty', '', /cluster: is missing/],
  ['is not YAML', `${BASE}access: [`, /concordat\.yaml/],
  ['has lost `access`', BASE, /access: is missing/],
  ['is gone', undefined, /ENOENT/],
])('a file that %s keeps the old rules, is reported once, and can be fixed', async (_, text, reason) => {
  const { file, publish, settle, applied, lines } = start(BOTH)
  if (text === undefined) rmSync(join(file, '../..data'))
  else publish(text)
  await settle()
  expect(applied).toEqual([])
  expect(lines).toEqual([expect.stringMatching(/^error: .*old access rules stay in force/)])
  expect(lines[0]).toMatch(reason)
  publish(ANNA)
  await settle()
  expect(applied).toHaveLength(1)
})

test('without TLS, the last token can be removed, but not the rules', () => {
  const token = `{ name: ben, role: operator, sha256: ${'a'.repeat(64)} }`
  const { publish, reloader, applied, lines } = start(`${PLAIN}access: { tokens: [${token}] }`)
  publish(`${PLAIN}access: { tokens: [] }`)
  reloader.reload()
  publish(PLAIN)
  reloader.reload()
  expect(applied).toEqual([{ tokens: [] }])
  expect(lines.at(-1)).toMatch(/^error: .*access: is missing/)
})

test('changes that need a restart are named, and rules that depend on them are refused', () => {
  const { publish, reloader, applied, lines } = start(PLAIN)
  publish(`${PLAIN}tls: { key: /k, cert: /c }\n`)
  reloader.reload()
  expect(lines.at(-1)).toBe('warn: changes of tls take effect only after a restart')
  publish(ANNA)
  reloader.reload()
  expect(lines.at(-1)).toMatch(/^error: .*access\.operator: .*restart/)
  expect(applied).toEqual([])
})

test('serial numbers are read as tools print them, and a fingerprint is refused', () => {
  const { publish, reloader, applied, lines } = start(ANNA)
  publish(`${ANNA}  revoked: [0a:1b, serial=0A1C, 0x1F, 1E10, 0012, "4d 5e"]`)
  reloader.reload()
  publish(`${ANNA}  revoked: 1234`)
  reloader.reload()
  expect(applied).toMatchObject([{ revoked: ['A1B', 'A1C', '1F', '1E10', '12', '4D5E'] }, { revoked: ['1234'] }])
  publish(`${ANNA}  revoked: [${'ab'.repeat(32)}]`)
  reloader.reload()
  expect(lines.at(-1)).toMatch(/expected a serial number/)
})
