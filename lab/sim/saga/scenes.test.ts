// @module-tag search
import { describe, expect, test } from 'vitest'
import { armFailpoints, type FailpointName, Prng, sleep } from '../../../src/base/index.ts'
import { Refused } from '../../../src/workflows/saga/index.ts'
import { amount, batches, seeds } from '../../support/base/extent.ts'
import { drawPlan, eventsOf, type Part, type Plan } from '../../support/saga/generated-plan.ts'
import { SagaWorld } from './world.ts'

const part = (kind: Part['kind'], name: string, places: readonly number[]): readonly Part[] => [
  { kind, name, places, undo: true, stumbles: false },
]
/** The room is a step in both databases. */
const trip = (refuses: boolean): Plan => ({
  parts: [part('step', 'seat', [0]), part('step', 'room', [0, 1]), part('call', 'pay', [0])],
  refuses,
})

interface Scene {
  readonly scene: string
  /** Default: every second time. */
  readonly refuses?: boolean
  /** Sets up the fault. @returns whether it has occurred */
  readonly prepare: (played: SagaWorld) => () => boolean
}

/** The process that first reaches a point in the code of the client or the database dies there. */
const diesAt =
  (point: FailpointName): Scene['prepare'] =>
  (played) => {
    let died = false
    armed.push(
      armFailpoints(({ name }) => {
        const process = played.world.current
        if (died || name !== point || process?.alive !== true || !process.name.startsWith('app-')) return
        died = true
        played.kill(process, 20_000)
      }),
    )
    return () => died
  }

type Process = Parameters<SagaWorld['onPoint']>[1]

/** Injects a fault when an application first passes a point of the saga. */
const at =
  (step: string, when: string, act: (played: SagaWorld, process: Process) => Promise<void> | void): Scene['prepare'] =>
  (played) => {
    let happened = false
    played.onPoint = (point, process) => {
      if (happened || point.step !== step || point.when !== when) return
      happened = true
      return act(played, process)
    }
    return () => happened
  }

/** Pauses the process until another one has taken over its saga and finished it. */
const standStill = (played: SagaWorld, process: Process): Promise<void> => {
  process.pause()
  played.world.after(10_000, () => process.resume())
  return sleep(process.clock, 1)
}

/**
 * An operator finds the saga stuck, fixes the cause and retries it.
 *
 * @returns whether no step had been compensated until then
 */
function mended(played: SagaWorld, problem: string, mend: () => void): () => boolean {
  let hasWaited = false
  played.onStuck = () => {
    const effects = played.databases.flatMap(({ store }) => store.committedRows('effects'))
    hasWaited = played.problem.includes(problem) && effects.every(({ what }) => what === 'do')
    mend()
    played.operate((saga) => saga.retry('1'))
  }
  return () => hasWaited
}

/** Promotes a standby that lacks the commit of this step. The runner survives, and remembers the step as done. */
const losesCommit =
  (lost: string): Scene['prepare'] =>
  (played) => {
    const { store } = played.databases[0]!
    const copy = () => ({ step: store.committedRows('step'), effects: store.committedRows('effects') })
    let [standby, isLost] = [copy(), false]
    played.onPoint = ({ step, when }, process) => {
      if (isLost || step !== lost) return
      if (when === 'beforeReceipt') standby = copy()
      if (when !== 'afterCommit') return
      isLost = true
      played.kill(played.world.process('flights')!, 10)
      store.createTable('step', 'key')
      store.createTable('effects')
      for (const [table, rows] of Object.entries(standby)) store.load(table, rows)
      return sleep(process.clock, 100)
    }
    return () => isLost
  }

const armed: { readonly disarm: () => void }[] = []

const SCENES: readonly Scene[] = [
  { scene: 'S1: the process dies before a commit', prepare: diesAt('database.one-phase.before-send') },
  { scene: 'S2: the process dies after a commit, and before it knew', prepare: diesAt('database.one-phase.sent') },
  {
    scene: 'S2: only the connection breaks',
    prepare: at('seat', 'beforeCommit', ({ world, hostOf }, { host }) => {
      world.after(1, () => world.network.reset(host, hostOf('flights')))
    }),
  },
  { scene: 'S3: the process dies between PREPARE and the decision', prepare: diesAt('client.prepare.voted') },
  { scene: 'S4: the process dies after the decision', prepare: diesAt('client.decision.heard') },
  { scene: 'S4: the process dies in phase two', prepare: diesAt('client.branch.settled') },
  {
    scene: 'S20: the journal has committed a step, and the other database has not',
    refuses: true,
    prepare: (played) => {
      // The seat's compensation needs only the journal's database, so nothing else holds it back.
      const parts = [part('step', 'seat', [0]), [{ ...part('step', 'room', [0, 1])[0]!, undo: false }]]
      played.setPlan({ parts, refuses: true })
      let isDown = false
      const { disarm } = armFailpoints(({ name }) => {
        if (isDown || name !== 'client.decision.heard') return
        isDown = true
        played.kill(played.world.process('hotels')!, 20_000, 'power')
      })
      armed.push({ disarm })
      return () => isDown
    },
  },
  {
    scene: 'S5: the process stands still, and another one takes its saga',
    prepare: at('room', 'beforeReceipt', standStill),
  },
  {
    scene: 'S5: the process stands still while it compensates',
    refuses: true,
    prepare: at('undo room', 'beforeReceipt', standStill),
  },
  {
    scene: 'S6: the process dies during a call',
    prepare: at('pay', 'beforeReceipt', (played, process) => played.kill(process, 20_000)),
  },
  {
    scene: 'S7: the database of the sagas dies',
    prepare: at('seat', 'beforeCommit', (played) => played.kill(played.world.process('flights')!, 8_000, 'power')),
  },
  {
    scene: 'S8: the database of a step dies',
    prepare: at('room', 'beforeReceipt', (played) => played.kill(played.world.process('hotels')!, 8_000, 'power')),
  },
  {
    scene: 'S9: the coordinators lose their majority',
    prepare: at('seat', 'afterCommit', ({ fleet, world }) => {
      for (const node of fleet.nodes.slice(0, 2)) {
        node.crash('power')
        world.after(8_000, () => node.start())
      }
    }),
  },
  {
    scene: 'S10: everything dies at once',
    prepare: at('room', 'beforeCommit', (played) => {
      const { fleet, world } = played
      for (const name of ['flights', 'hotels', 'app-1', 'app-2']) played.kill(world.process(name)!, 2_000, 'power')
      for (const node of fleet.nodes) {
        node.crash('power')
        world.after(2_000, () => node.start())
      }
    }),
  },
  {
    scene: 'S11: the saga is cancelled during a step',
    prepare: at('room', 'beforeReceipt', (played) => played.operate((saga) => saga.cancel('1', 'it was cancelled'))),
  },
  {
    scene: 'S12: a compensation fails until a person has mended it',
    refuses: true,
    prepare: (played) => {
      played.onPoint = ({ step }) => {
        if (step === 'undo room') throw new Refused('the room is locked')
      }
      return mended(played, 'the room is locked', () => {
        played.onPoint = () => {}
      })
    },
  },
  {
    scene: 'S13: new code lacks a finished step',
    refuses: true,
    prepare: (played) => {
      const { plan } = played
      at('pay', 'afterCommit', (_, process) => {
        played.plan = { ...plan, parts: plan.parts.slice(1) }
        played.kill(process, 1_000)
      })(played)
      return mended(played, 'no longer reaches seat', () => {
        played.plan = plan
      })
    },
  },
  { scene: 'S14: the database loses a step', refuses: false, prepare: losesCommit('seat') },
  { scene: 'S14: the database loses a compensation', refuses: true, prepare: losesCommit('undo seat') },
  { scene: 'S15: both processes begin it', prepare: (played) => () => played.begun.toSorted().join() === 'false,true' },
]

describe('a saga in the simulator is done whole or compensated whole', () => {
  test.each(SCENES)('$scene', async ({ prepare, refuses }) => {
    for (const seed of seeds(amount(1, 6))) {
      const played = new SagaWorld({ seed, plan: trip(refuses ?? seed % 2 === 1), coordinators: 3 })
      const hasHappened = prepare(played)
      const problems = await played.play().finally(() => armed.splice(0).map(({ disarm }) => disarm()))
      expect({ seed, problems, hasHappened: hasHappened() }).toEqual({ seed, problems: [], hasHappened: true })
    }
  })

  test.each([{ batch: [48] }, ...batches(amount(4, 40), 50)])(
    'P1, P7: generated sagas, while processes die, stand still and lose their connections, batch %#',
    async ({ batch }) => {
      for (const seed of batch) {
        const plan = drawPlan(new Prng(seed))
        const played = new SagaWorld({ seed, plan, events: eventsOf(plan) })
        played.harass()
        expect({ seed, problems: await played.play() }).toEqual({ seed, problems: [] })
      }
    },
  )
})
