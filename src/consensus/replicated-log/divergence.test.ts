// @module-tag slow
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { silentLogger } from '../../base/index.ts'
import { freePorts } from '../../demo/local-databases/free-ports.ts'
import { type LogOptions, ReplicatedLog, type StateMachine } from './index.ts'

/** The means to start the nodes of one log. `lines` has their warnings and errors. */
async function logOf(size: number, options: Partial<LogOptions<never, never, never>> = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  const members = Object.fromEntries((await freePorts(size)).map((port, at) => [at + 1, `127.0.0.1:${port}`]))
  const logs: { close(): Promise<void> }[] = []
  onTestFinished(async () => {
    await Promise.all(logs.map((log) => log.close()))
    rmSync(folder, { recursive: true, force: true })
  })
  const lines: string[] = []
  const note = (_: object, line: string) => void lines.push(line)
  const logger = { ...silentLogger, warn: note, error: note }
  const open = async <C, R, S>(node: number, machine: StateMachine<C, R, S>, data = `${node}`) => {
    const usual = { node, members, logger, electionTimeoutMs: 300, timeoutMs: 60_000, autoVerify: false }
    const log = await ReplicatedLog.open<C, R, S>({ ...usual, ...options, data: join(folder, data), machine })
    logs.push(log)
    return log
  }
  const hasSnapshot = (node: number) =>
    readdirSync(join(folder, `${node}`), { recursive: true }).some((name) => `${name}`.endsWith('.snap'))
  return { open, lines, folder, hasSnapshot }
}

const counter = (sum = 0) => ({
  sum,
  apply(add: number) {
    this.sum += add
    return this.sum
  },
  snapshot() {
    return this.sum
  },
  restore(saved: number) {
    this.sum = saved
  },
})

/** A machine whose commands are the names of functions that change the state. */
function machineOf<State, Name extends string>(state: State, commands: Record<Name, (state: State) => unknown>) {
  return {
    apply: (name: Name) => commands[name](state),
    snapshot: () => state,
    restore: (saved: State) => {
      state = saved
    },
  }
}

test('a machine that is not in its initial state does not apply the log twice', async () => {
  const { open, lines } = await logOf(1)
  const machine = counter(100)
  const first = await open(1, machine)
  await first.propose(1)
  await first.close()
  const second = await open(1, machine)
  expect([await second.propose(1), lines]).toEqual([102, []])
  await second.close()
  // As if it had loaded its state from elsewhere.
  expect(await (await open(1, counter(102))).propose(1)).toBe(103)
  expect(lines).toEqual([expect.stringContaining('not the one that this log began with')])
})

test('a used machine is refused if it cannot be reset, and in a new directory', async () => {
  const { open, folder } = await logOf(1)
  const machine = { ...counter(), restore() {} }
  const log = await open(1, machine)
  await log.propose(1)
  await log.close()
  await expect(open(1, machine)).rejects.toThrow('restore has lost or changed')
  await expect(open(1, Object.assign(machine, { convertsState: true }))).rejects.toThrow('restore does not undo them')
  await expect(open(1, machine, 'new')).rejects.toThrow('has applied the commands of another directory')
  writeFileSync(join(folder, '1', 'initial-state'), '\0'.repeat(40))
  await expect(open(1, counter())).rejects.toThrow('initial-state is damaged')
})

test('commands wait for an asynchronous restore, at the start and after a snapshot from the leader', async () => {
  const { open, hasSnapshot, lines } = await logOf(3, { snapshotEntries: 5 })
  const slow = () => ({
    ...counter(),
    async restore(saved: number) {
      await sleep(100)
      this.sum = saved
    },
  })
  const [first] = await Promise.all([open(1, slow()), open(2, slow())])
  for (let n = 0; n < 40; n++) await first.propose(1)
  await expect.poll(() => [1, 2].every(hasSnapshot)).toBe(true)
  let sum = 40
  let isBusy = true
  const load = (async () => {
    while (isBusy) sum = await first.propose(1)
  })()
  const late = await open(3, slow())
  await late.readBarrier()
  isBusy = false
  await load
  expect(await late.propose(0)).toBe(sum)
  await expect.poll(() => hasSnapshot(3)).toBe(true)
  await late.close()
  expect(await (await open(3, slow())).propose(1)).toBe(sum + 1)
  expect(lines.filter((line) => line.includes('restore'))).toEqual([])
})

test('a restore that rejects fails the start, and so does one that leaves the state unchanged', async () => {
  const { open, hasSnapshot } = await logOf(1, { snapshotEntries: 3 })
  const log = await open(1, counter())
  for (let n = 0; n < 5; n++) await log.propose(1)
  await expect.poll(() => hasSnapshot(1)).toBe(true)
  await log.close()
  const failing = { ...counter(), restore: () => Promise.reject(new Error('no key')) }
  await expect(open(1, failing)).rejects.toThrow('restore failed: no key')
  await expect(open(1, { ...counter(), restore() {} })).rejects.toThrow('restore has lost or changed a part')
})

test('restore may add fields to a state, and make other changes only if the machine says that it converts', async () => {
  const { open, hasSnapshot } = await logOf(1, { snapshotEntries: 3 })
  type State = { accounts: Map<string, object>; count: number }
  const bank = (convert: (saved: State) => State = (saved) => saved) => {
    const machine = machineOf<State, 'add'>(
      { accounts: new Map(), count: 0 },
      { add: (state) => state.accounts.set(`${++state.count}`, { balance: 5 }).size },
    )
    return { ...machine, restore: (saved: State) => machine.restore(convert(saved)) }
  }
  const log = await open(1, bank())
  for (let n = 0; n < 5; n++) await log.propose('add')
  await expect.poll(() => hasSnapshot(1)).toBe(true)
  await log.close()
  const withAccounts = (account: object) => (saved: State) => ({
    ...saved,
    accounts: new Map(saved.accounts.keys().map((name) => [name, account])),
  })
  for (const lossy of [(saved: State) => ({ ...saved, count: 0 }), withAccounts({ cents: 500 })])
    await expect(open(1, bank(lossy))).rejects.toThrow('convertsState')
  await (await open(1, bank(withAccounts({ balance: 5, limit: 0 })))).close()
  await open(1, { ...bank(withAccounts({ cents: 500 })), convertsState: true })
})

test('an asynchronous apply or snapshot is refused at the start', async () => {
  const { open } = await logOf(1)
  await expect(open(1, { ...counter(), async apply() {} })).rejects.toThrow('apply is async')
  const snapshot = () => Promise.reject(new Error('nobody awaits this')) as never
  await expect(open(1, { ...counter(), snapshot })).rejects.toThrow('snapshot() returned a Promise')
})

test('a node that restarts from a snapshot behaves as before, whatever JSON would have changed', async () => {
  const { open, hasSnapshot } = await logOf(1, { snapshotEntries: 3 })
  const job = () => ({ isDone: false })
  const scheduler = () =>
    machineOf(
      { first: job(), queue: [job()], names: Object.create(null), balance: 0 },
      {
        share: (state) => Object.assign(state, { queue: [state.first], balance: Number.NaN }),
        idle: () => {},
        finish: (state) => {
          state.first.isDone = true
          return [state.queue[0]!.isDone, 'constructor' in state.names, state.balance]
        },
      },
    )
  const log = await open(1, scheduler())
  for (const name of ['share', 'idle', 'idle', 'idle'] as const) await log.propose(name)
  await expect.poll(() => hasSnapshot(1)).toBe(true)
  await log.close()
  expect(await (await open(1, scheduler())).propose('finish')).toEqual([true, false, Number.NaN])
})

test('a state of bytes is restored as the class that snapshot returns', async () => {
  const { open } = await logOf(1)
  const bytes = (value: number) => machineOf(Uint8Array.of(value), { isBuffer: (state) => Buffer.isBuffer(state) })
  await (await open(1, bytes(1))).close()
  expect(await (await open(1, bytes(2))).propose('isBuffer')).toBe(false)
})

test('a state that cannot be stored is reported without being asked for, and the log continues', async () => {
  const { open, lines } = await logOf(1, { snapshotEntries: 5, autoVerify: true })
  const machine = machineOf<{ error?: Error }, 'spoil' | 'repair' | 'idle'>(
    {},
    {
      spoil: (state) => void Object.assign(state, { error: new Error() }),
      repair: (state) => delete state.error,
      idle: () => 1,
    },
  )
  const log = await open(1, machine)
  await log.propose('spoil')
  await expect.poll(() => log.status().stateError?.message).toContain('snapshot().error is an Error')
  while (!lines.some((line) => line.includes('cannot be compacted'))) await log.propose('idle')
  await expect(log.verify()).rejects.toMatchObject({ code: 'STATE_MACHINE' })
  await log.propose('repair')
  expect(await log.verify()).toMatchObject({ equal: [1], unanswered: [] })
  expect(log.status().stateError).toBeUndefined()
})

test('verify compares the nodes at one entry while commands continue, and names those that differ or are down', async () => {
  const { open, lines } = await logOf(3)
  const machines = [counter(), counter(), counter()]
  const logs = await Promise.all(machines.map((machine, at) => open(at + 1, machine)))
  const calls = logs.map(async (log) => (await Promise.all([log.propose(1), log.verify(), log.propose(1)]))[1])
  for (const result of await Promise.all(calls)) expect(result).toMatchObject({ equal: [1, 2, 3], unanswered: [] })
  machines[1]!.sum++
  for (const log of logs)
    await expect(log.verify()).rejects.toMatchObject({ code: 'LOG_DIVERGED', groups: [[1, 3], [2]] })
  expect(lines.filter((line) => line.includes('one on node 1 and 3, one on node 2'))).toHaveLength(3)
  await logs[1]!.close()
  await expect.poll(() => logs[0]!.verify({ timeoutMs: 300 })).toMatchObject({ equal: [1, 3], unanswered: [2] })
  expect(logs[0]!.status().stateError?.code).toBe('LOG_DIVERGED')
  const repaired = await open(2, counter())
  expect(await logs[0]!.verify()).toMatchObject({ equal: [1, 2, 3] })
  expect([logs[0]!.status().stateError, repaired.status().stateError]).toEqual([undefined, undefined])
})

test('an apply that is not deterministic is reported on every node without being asked for', async () => {
  const { open } = await logOf(2, { autoVerify: true })
  const logs = await Promise.all(
    [1, 2].map((node) => open(node, machineOf([0], { draw: (state) => state.push(node) }))),
  )
  await logs[0]!.propose('draw')
  await expect.poll(() => logs.map((log) => log.status().stateError?.code)).toEqual(['LOG_DIVERGED', 'LOG_DIVERGED'])
})
