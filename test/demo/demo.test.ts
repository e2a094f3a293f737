// @module-tag search
// @module-tag slow
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, chownSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import type { DemoReport } from '../../src/demo/report.ts'
import { plainEnvironment, program, root } from '../support/program.support.ts'
import { pause, until } from '../support/waiting.support.ts'

/** So often that each kind of process is killed soon. */
const KILLS = [
  '--leader-kill-every',
  '3',
  '--application-kill-every',
  '3',
  '--participant-kill-every',
  '3',
  '--database-kill-every',
  '3',
]

/** One run of the demo, with a temporary folder of its own: whatever it leaves behind can be seen. */
class Show {
  readonly folder: string
  readonly child: ChildProcess
  readonly #ended: Promise<number | null>
  stdout = ''
  stderr = ''

  constructor(args: readonly string[], { as, main = program() }: { as?: number; main?: string } = {}) {
    this.folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
    chmodSync(this.folder, 0o755)
    if (as !== undefined) chownSync(this.folder, as, as)
    // One booking at a time in each application: other tests need the processors too.
    this.child = spawn(process.execPath, [main, 'demo', '--concurrency', '1', ...args], {
      env: { ...plainEnvironment(), TMPDIR: this.folder, ...(as === undefined ? {} : { HOME: this.folder }) },
      cwd: this.folder,
      stdio: ['ignore', 'pipe', 'pipe'],
      ...(as === undefined ? {} : { uid: as, gid: as }),
    })
    this.child.stdout?.setEncoding('utf8').on('data', (chunk: string) => {
      this.stdout += chunk
    })
    this.child.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
      this.stderr += chunk
    })
    this.#ended = once(this.child, 'exit').then(([code]) => code as number | null)
    onTestFailed(() => console.error(this.stderr, this.stdout))
    onTestFinished(() => this.#close())
  }

  said(words: RegExp): Promise<unknown> {
    return until(`the demo says ${words}`, () => words.test(this.stderr))
  }

  end(): Promise<number | null> {
    return this.#ended
  }

  report(): DemoReport {
    return JSON.parse(this.stdout.trimEnd().split('\n').at(-1) ?? '') as DemoReport
  }

  /** Nothing in its folder, and no process that knows the folder: coordinators, applications, databases, watchdogs. */
  async expectNothingLeft(): Promise<void> {
    // A watchdog is a shell that ends when it has seen its process gone.
    await until('its processes are gone', () => this.processes().length === 0).catch(() => {})
    expect(this.processes()).toEqual([])
    expect(readdirSync(this.folder)).toEqual([])
  }

  /** Processes whose command line or environment names the folder. */
  processes(): readonly string[] {
    const { stdout } = spawnSync('ps', ['-A', '-ww', '-o', 'pid=,args='], { encoding: 'utf8' })
    return stdout.split('\n').filter((line) => {
      const pid = /^\s*(\d+)/.exec(line)?.[1]
      return pid !== undefined && (line.includes(this.folder) || environmentOf(pid).includes(this.folder))
    })
  }

  #close(): void {
    this.child.kill('SIGKILL')
    rmSync(this.folder, { recursive: true, force: true })
  }
}

/** Empty where the system has no /proc or does not let us look. */
function environmentOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'latin1')
  } catch {
    return ''
  }
}

function expectPromisesKept(report: DemoReport): void {
  expect(report).toMatchObject({ atomic: true, moneyConserved: true, inDoubtAfter: 0, openSagas: 0, contradictions: 0 })
  expect(report.committed).toBeGreaterThan(0)
  expect(report.inSteps + report.undone).toBeGreaterThan(0)
  expect(report.resources).toHaveLength(5)
  const booked = Object.values(report.booked)
  expect(booked, 'as many bookings at each company').toEqual(Array(5).fill(booked[0]))
}

/** `nobody`, when this user may start processes as another user. */
const nobody =
  process.getuid?.() === 0 ? Number(spawnSync('id', ['-u', 'nobody'], { encoding: 'utf8' }).stdout) : undefined

test('the demo, which an ordinary user runs, keeps every promise while leaders, applications, participants and databases die, until Ctrl-C ends it, and leaves nothing behind', async () => {
  const show = new Show(['--json', ...KILLS], nobody === undefined ? {} : { as: nobody, main: readableProgram() })
  // However slow the machine is: each kind of process is killed before the run ends.
  await show.said(/kill -9 coordinator \d, the leader/)
  expect(show.processes().length, 'this is how processes are found').toBeGreaterThan(5)
  await show.said(/kill -9 application/)
  await show.said(/kill -9 (payments|tickets|insurance)/)
  await show.said(/kill -9 the (PostgreSQL|MariaDB) of/)
  show.child.kill('SIGINT')
  expect(await show.end()).toBe(0)
  const report = show.report()
  expectPromisesKept(report)
  expect(report.leaderKills).toBeGreaterThanOrEqual(1)
  expect(report.clientKills).toBeGreaterThanOrEqual(1)
  expect(report.participantKills).toBeGreaterThanOrEqual(1)
  expect(report.databaseKills).toBeGreaterThanOrEqual(1)
  const kills = report.leaderKills + report.clientKills + report.followerKills + report.participantKills
  const named = Object.values(report.killed).reduce((sum, times) => sum + times, 0)
  expect(named).toBe(kills + report.databaseKills)
  expect(show.stdout.trimEnd().split('\n'), 'stdout is for the machine').toHaveLength(1)
  await show.expectNothingLeft()
})

test('Ctrl-C while the stage is being set up ends with 130, and leaves nothing behind', async () => {
  const show = new Show(['--json', ...KILLS])
  await show.said(/starting PostgreSQL/)
  await pause(300)
  show.child.kill('SIGINT')
  expect(await show.end()).toBe(130)
  await show.expectNothingLeft()
})

test('kill -9 of the demo itself takes its databases, coordinators and applications along', async () => {
  const show = new Show(['--json', ...KILLS])
  await show.said(/starting three coordinators/)
  await until('bookings run', () => show.processes().length > 8)
  show.child.kill('SIGKILL')
  await show.end()
  await until('its processes are gone', () => show.processes().length === 0).catch(() => {})
  expect(show.processes()).toEqual([])
})

test('on the databases alone, the demo keeps every promise while its replicas are killed, and measures their locks', async () => {
  const kills = amount(8, 25)
  const mode = ['--decide-in', 'database', '--concurrency', '8']
  const show = new Show([...mode, '--once', '--kills', String(kills), '--kill-every', '0.7', '--json'])
  await show.said(/kill -9 application/)
  const processes = show.processes().join('\n')
  expect(processes).toContain('max_prepared_transactions=0')
  expect(processes).not.toMatch(/main\.js (serve|participant)|demo\/(cards|tickets|insurance)/)
  expect(await show.end()).toBe(0)
  const report = show.report()
  expect(report).toMatchObject({
    decideIn: 'database',
    atomic: true,
    inDoubtAfter: 0,
    openSagas: 0,
    contradictions: 0,
  })
  expect(report.booked).toEqual({ seats: report.booked.seats, rooms: report.booked.seats })
  expect(report.inSteps).toBeGreaterThan(0)
  expect(report.clientKills).toBeGreaterThanOrEqual(kills)
  expect(report.killed).toEqual({ applications: report.clientKills })
  expect(report.locksFreeMs.kills).toBeGreaterThan(0)
  expect(report.locksFreeMs.p50).toBeGreaterThan(0)
  await show.expectNothingLeft()
})

test.each([
  ['--log', 'raft'],
  ['--leader-kill-every', '3'],
  ['--database-kill-every', '3'],
])('on the databases alone, the demo refuses %s', async (flag, value) => {
  const show = new Show(['--decide-in', 'database', flag, value])
  expect(await show.end()).toBe(2)
  await show.said(new RegExp(`${flag} can't be used with --decide-in database`))
})

/** The program where `nobody` can read it: a checkout below a private home is copied. */
function readableProgram(): string {
  if (isOpenToAll(root)) return program()
  const copy = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  chmodSync(copy, 0o755)
  onTestFinished(() => rmSync(copy, { recursive: true, force: true }))
  for (const part of ['bin', 'node_modules', 'package.json', 'tools']) {
    cpSync(join(root, part), join(copy, part), { recursive: true, verbatimSymlinks: true })
  }
  return join(copy, 'bin/cli/main.js')
}

function isOpenToAll(path: string): boolean {
  for (let folder = path; ; folder = dirname(folder)) {
    if ((statSync(folder).mode & 0o005) !== 0o005) return false
    if (folder === dirname(folder)) return true
  }
}

test('the demo’s console has the stuck saga that the README names, a retry finishes it, and the auditor sees only right totals', async () => {
  const show = new Show(['--decide-in', 'database', '--auditor'])
  await show.said(/open the console: /)
  const { origin, hash } = new URL(/open the console: (\S+)/.exec(show.stderr)![1]!)
  const headers = {
    authorization: `Bearer ${hash.slice(1)}`,
    accept: 'application/json',
    'content-type': 'application/json',
  }
  const page = async (path: string): Promise<string> => (await fetch(`${origin}/${path}`, { headers })).text()
  const saga = { journal: 'support/concordat_saga', name: 'change-trip', id: 'trip-4711' }
  await expect.poll(() => page('sagas?state=stuck')).toContain('"id":"trip-4711"')
  await fetch(`${origin}/saga/retry`, { method: 'POST', headers, body: JSON.stringify({ ...saga, reason: 'a try' }) })
  await expect.poll(() => page(`saga?${new URLSearchParams(saga)}`)).toContain('"state":"compensated"')
  await expect.poll(() => page('transactions')).toContain('"participants":["flights","hotels"]')
  show.child.kill('SIGINT')
  expect(await show.end()).toBe(0)
  // An application begins its first audit with its first booking, and finishes it before it stops. A wrong total fails the run.
  expect(show.stdout).toMatch(/\b[1-9][\d,]* audits? saw the same total/)
  await show.expectNothingLeft()
})
