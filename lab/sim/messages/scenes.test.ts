// @module-tag search
import { describe, expect, test } from 'vitest'
import { armFailpoints, sleep } from '../../../src/base/index.ts'
import { amount, batches, seeds } from '../../support/base/extent.ts'
import type { Process } from '../kernel/process.ts'
import { ShopWorld } from './world.ts'

const dies = (played: ShopWorld, process: Process): void => played.kill(process, 20_000)
const diesWithDatabase = (played: ShopWorld, process: Process): void => {
  played.kill(played.world.process('hotels')!, 10_000)
  dies(played, process)
}
const isSlow = (_: ShopWorld, { clock }: Process): Promise<void> => sleep(clock, 3_000)

describe('in the simulator each sale has one message, in its order, and one bill', () => {
  test.each([
    { scene: 'S16: the publisher dies after publishing', at: 'published', act: dies, repeats: 1 },
    { scene: 'S17: the sender dies after the decision', at: 'client.decision.heard', act: dies, repeats: 0 },
    { scene: 'S17: the other database dies with it', at: 'client.decision.heard', act: diesWithDatabase, repeats: 0 },
    { scene: 'S17: the sender dies before the decision', at: 'client.prepare.voted', act: dies, repeats: 0 },
    { scene: 'S18: the consumer dies before it acknowledges', at: 'billed', act: dies, repeats: 1 },
    { scene: 'S19: two consumers get one message', at: 'billing', act: isSlow, repeats: 1 },
  ])('$scene', async ({ at, act, repeats }) => {
    for (const seed of seeds(amount(1, 15))) {
      const played = new ShopWorld(seed)
      let hasHappened = false
      const pass = (point: string, process: Process | undefined): Promise<void> | void => {
        if (hasHappened || point !== at || process === undefined) return
        hasHappened = true
        return act(played, process)
      }
      played.onPoint = pass
      const { disarm } = armFailpoints(({ name }) => void pass(name, played.world.current))
      const problems = await played.play().finally(disarm)
      expect({ seed, problems, hasHappened }).toEqual({ seed, problems: [], hasHappened: true })
      expect(played.dropped).toBeGreaterThanOrEqual(repeats)
    }
  })

  test('a rejected message holds back its key until it is set aside, while processes die', async () => {
    for (const seed of seeds(amount(1, 15))) {
      const played = new ShopWorld(seed)
      played.hasRejectedMessage = true
      played.harass()
      expect({ seed, problems: await played.play() }).toEqual({ seed, problems: [] })
    }
  })

  test.each(batches(amount(2, 40), 100))(
    'P1, P7: while processes die, stall and lose their connections, batch %#',
    async ({ batch }) => {
      for (const seed of batch) {
        const played = new ShopWorld(seed)
        played.harass()
        expect({ seed, problems: await played.play() }).toEqual({ seed, problems: [] })
      }
    },
  )
})
