// @module-tag search
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { Banks } from '../support/banks.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { gatewayFleet } from './gateway.support.ts'
import { go, python } from './languages.support.ts'

const TRANSFERS = amount(60, 150)
const KILLS = amount(2, 4)

let banks: Banks
beforeAll(async () => {
  banks = await Banks.start()
})
afterAll(() => banks?.close())

interface End {
  readonly txid: string
  readonly outcome: string
}

test('programs in Python and Go move money while leaders are killed: none is lost or made, and nothing stays in doubt', {
  tags: ['slow', 'python', 'go'],
}, async () => {
  const commands = [python(), go()]
  const { fleet, urls } = await gatewayFleet(3, { resources: banks.configured })
  fleet.startAll()
  await fleet.leader()
  // Go's driver asks for TLS by default.
  const [NORTH_URL, SOUTH_URL] = [banks.urls.north, banks.urls.south].map((url) => `${url}?sslmode=disable`)
  const env = { CONCORDAT_URLS: urls.join(','), NORTH_URL, SOUTH_URL }
  const ends: End[] = []
  const killing = async (): Promise<void> => {
    for (let kills = 1; kills <= KILLS; kills++) {
      const wanted = (kills * commands.length * TRANSFERS) / (KILLS + 2)
      await until('more transfers have ended', () => ends.length >= wanted)
      const { node } = await fleet.leader()
      await fleet.kill(node)
      await fleet.leader(node)
      fleet.start(node)
    }
  }
  await Promise.all([killing(), ...commands.map((command) => transfers(command, env, ends))])

  await until('no branch is prepared', async () => (await banks.prepared()).length === 0)
  expect(await banks.total(), 'money').toBe(banks.totalAtStart)
  const [north, south] = await Promise.all(banks.banks.slice(0, 2).map(async (bank) => new Set(await bank.transfers())))
  expect(north, 'both or neither').toEqual(south)
  const wrong = ends.filter(
    ({ txid, outcome }) => outcome !== 'unknown' && north!.has(txid) !== (outcome === 'committed'),
  )
  expect(wrong, 'what the programs were told').toEqual([])
  expect(ends.filter(({ outcome }) => outcome === 'committed').length).toBeGreaterThan(ends.length / 2)
  expect((await fleet.leader()).transactions).toMatchObject({ heuristics: 0 })
})

/** Runs one program to its end, and notes the outcome of each of its transfers. */
async function transfers(command: readonly string[], env: NodeJS.ProcessEnv, ends: End[]): Promise<void> {
  const program = new TestProcess([...command, String(TRANSFERS)], { env })
  createInterface(program.child.stdout).on('line', (line) => {
    const [txid = '', outcome = ''] = line.split(' ')
    ends.push({ txid, outcome })
  })
  await program.outputAt(0)
}
