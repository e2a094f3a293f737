import { spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { disarmFailpoints } from '../../../base/failpoints/hit.ts'
import { hit, isArmed } from '../../../base/index.ts'
import { armFromEnvironment, dieOrWait } from './armed-failpoint.ts'

function orderFile(): string {
  const directory = mkdtempSync(join(tmpdir(), 'cdt-failpoint-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return join(directory, 'order')
}

test('an environment that names a file without consent arms nothing, and is told so', () => {
  const said: string[] = []
  armFromEnvironment({}, (message) => said.push(message))
  expect(said).toEqual([])
  armFromEnvironment({ CONCORDAT_FAILPOINT_FILE: orderFile() }, (message) => said.push(message))
  expect(said).toEqual([expect.stringContaining('ignored')])
  expect(isArmed()).toBe(false)
})

test('a process dies at the point that the file names, once, and at no other', () => {
  const file = orderFile()
  const said: string[] = []
  const died: string[] = []
  const env = { CONCORDAT_FAILPOINT_FILE: file, CONCORDAT_FAILPOINT_CONSENT: 'this-process-may-die' }
  onTestFinished(disarmFailpoints)
  armFromEnvironment(
    env,
    (message) => said.push(message),
    ({ name, txid }) => died.push(`${name} of ${txid}`),
  )
  expect(said).toEqual([expect.stringContaining('kills itself')])
  hit('wal.batch.durable')
  writeFileSync(file, 'coordinator.commit.applied\n')
  hit('wal.batch.durable')
  expect(died).toEqual([])
  hit('coordinator.commit.applied', 't1')
  hit('coordinator.commit.applied', 't2')
  expect(died).toEqual(['coordinator.commit.applied of t1'])
  expect(existsSync(file)).toBe(false)
  expect(JSON.parse(readFileSync(`${file}.taken`, 'utf8'))).toMatchObject({ txid: 't1', pid: process.pid })
})

/** Runs in a process of its own, which is ordered to die where it says that a message was sent. */
const SENDER = `
import { hit } from '${new URL('../../../base/index.ts', import.meta.url)}'
import { armFromEnvironment } from '${new URL('./armed-failpoint.ts', import.meta.url)}'
armFromEnvironment(process.env, () => {})
queueMicrotask(() => process.stdout.write('the message'))
hit('kv.vote.sent')
setTimeout(() => process.stdout.write(' and more'), 500)
`

test('a process that dies behind a message dies when that has left, and does nothing else', () => {
  const file = orderFile()
  writeFileSync(file, 'kv.vote.sent')
  const { stdout, signal } = spawnSync(process.execPath, ['--input-type=module', '--eval', SENDER], {
    env: { ...process.env, CONCORDAT_FAILPOINT_FILE: file, CONCORDAT_FAILPOINT_CONSENT: 'this-process-may-die' },
    encoding: 'utf8',
  })
  expect(signal).toBe('SIGKILL')
  expect(stdout).toBe('the message')
})

test('a process that is ordered to wait stands still until the note of where it is has gone', () => {
  const file = orderFile()
  writeFileSync(file, '')
  const release = spawn('/bin/sh', ['-c', 'sleep 0.3; rm "$0"', file])
  onTestFinished(() => void release.kill())
  const begunMs = performance.now()
  dieOrWait(
    { name: 'database.commit.sent', nth: 1, txid: undefined, place: 'north' },
    ['database.commit.sent', 'wait'],
    file,
  )
  expect(performance.now() - begunMs).toBeGreaterThan(100)
  expect(existsSync(file)).toBe(false)
})
