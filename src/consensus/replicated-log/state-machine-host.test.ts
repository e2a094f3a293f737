import { expect, test } from 'vitest'
import { CodecError, silentLogger, systemClock } from '../../base/index.ts'
import { CheckedMachine } from './checked-machine.ts'
import { encodeEntry, type LogEntry } from './proposals/index.ts'
import type { StateMachine } from './state-machine.ts'
import { StateMachineHost } from './state-machine-host.ts'
import { encodeLogValue } from './value-codec.ts'

const entry = (command: unknown, term: number) =>
  encodeEntry({ kind: 'command', run: 1, number: 1, term }, encodeLogValue(command, 'it'))

function hostOf(machine: Partial<StateMachine<never, unknown, unknown>>) {
  const applied: [LogEntry, unknown][] = []
  let replaced = 0
  const host = new StateMachineHost({
    machine: new CheckedMachine(
      { apply: () => 0, snapshot: () => 0, restore: () => {}, ...machine } as never,
      systemClock,
      silentLogger,
    ),
    onApplied: (each, _, result) => applied.push([each, result]),
    onReplaced: () => replaced++,
    onLeading: () => {},
    onFollowing: () => {},
  })
  return { host, applied, replacedTimes: () => replaced }
}

test('an entry counts only in the term that it names', () => {
  const { host, applied } = hostOf({ apply: (command: string) => `${command}!` })
  host.apply(entry('late', 1), 7, 2)
  host.apply(entry('good', 2), 8, 2)
  expect(applied.map(([, result]) => result)).toEqual(['good!'])
})

test('a machine whose apply is asynchronous cannot go on', () => {
  const { host } = hostOf({ apply: () => Promise.resolve() })
  expect(() => host.apply(entry('x', 1), 7, 1)).toThrow('apply failed at entry 7: it returned a promise')
})

test('a snapshot is made of small pieces, and replaces the state when all are there', () => {
  const state = { text: 'ü'.repeat(100_000) }
  const { host } = hostOf({ snapshot: () => state })
  const frozen = host.freeze()
  let restored: unknown
  const { host: other, replacedTimes } = hostOf({
    snapshot: () => restored ?? 0,
    restore: (value) => (restored = value),
  })
  const restoring = other.restore()
  let pieces = 0
  for (let piece = frozen.next(); piece !== undefined; piece = frozen.next()) {
    expect(piece.length).toBeLessThanOrEqual(64 * 1024)
    restoring.add(piece)
    pieces++
  }
  expect([pieces, restored, replacedTimes()]).toEqual([4, undefined, 0])
  restoring.finish()
  expect([restored, replacedTimes()]).toEqual([state, 1])
  expect(() => other.restore().finish()).toThrow(CodecError)
})
