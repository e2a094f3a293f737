// @module-tag search
// @module-tag slow
import { test } from 'vitest'
import { CALLBACK_HAZARDS } from '../../lab/programs/callbacks/operations.ts'
import {
  type Cell,
  cellsMatching,
  cellsOf,
  FRAMEWORKS,
  SERVICE_CELLS,
  STACKS,
  type Stack,
} from '../../lab/programs/matrix.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { testEach } from '../../lab/support/base/tags.ts'
import { expectP10, slowOn, useLane } from './programs.support.ts'

const lane = useLane()

/** One cell of each stack. Six successive seeds cover the matrix. */
function sample(stacks: readonly Stack[]): Cell[] {
  return stacks.map(cellsOf).map((cells, index) => cells[(SEED + index) % cells.length]!)
}

test('P10: a generated program commits all of its writes or none', () =>
  expectP10(lane(), sample(STACKS.filter(({ server, orm }) => server === 'postgres' && orm === 'no-orm')), 70))

testEach(['postgres', 'mariadb', 'mysql', 'mongodb'], slowOn)('P10 holds for every driver and ORM on %s', (server) =>
  expectP10(lane(), sample(STACKS.filter((stack) => stack.server === server)), amount(40, 120)),
)

// Twelve successive seeds cover the cells. Each cell also has calls with all other frameworks.
for (const server of ['postgres', SEED % 12 < 6 ? 'mariadb' : 'mysql']) {
  const cells = SERVICE_CELLS.filter((cell) => cell.server === server)
  const { framework } = cells[SEED % FRAMEWORKS.length]!
  const modes = cells.filter((cell) => cell.framework === framework)
  test(`P10 holds for services that join on ${server}`, { tags: slowOn(server) }, () =>
    expectP10(lane(), modes, amount(40, 300)),
  )
}

// The other hazards of `ISOLATED_HAZARDS` would run into time limits on a busy machine.
for (const [hazard, filter] of [
  ['lookup', 'mariadb'],
  ['saga', 'pg'],
  ['key-value', 'pg/fleet'],
  ['at-once', 'pg'],
] as const) {
  const cell = cellsMatching(filter)[0]!
  test(`P10 holds for the hazard ${hazard}`, { tags: slowOn(cell.server) }, () =>
    expectP10(lane(), [cell], amount(10, 40), { only: [hazard] }),
  )
}

// A sample of the whole matrix has few of these hazards, and no sagas or publishers.
test('P10 holds for methods, hooks, sagas and lazy results', () => {
  const cells = cellsMatching('pg')
  return expectP10(lane(), [cells[SEED % cells.length]!], amount(30, 100), { only: CALLBACK_HAZARDS })
})
