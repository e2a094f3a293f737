// @module-tag search
import { beforeAll, expect, test } from 'vitest'
import { Prng } from '../../../src/base/index.ts'
import type { Send } from '../../../src/databases/sql/tables/statement.ts'
import { NotWritten } from '../../../src/workflows/saga/errors.ts'
import { VERSION_NOTE } from '../../../src/workflows/saga/journal/notes.ts'
import { SagaJournal } from '../../../src/workflows/saga/journal/saga-journal.ts'
import type { SagaState, StepState } from '../../../src/workflows/saga/journal/saga-rows.ts'
import { amount, seeds } from '../../support/base/extent.ts'
import { useApplication } from '../../support/saga/application.ts'
import { overPg } from '../../support/saga/ledgers.ts'
import { SimDatabase, simResource } from '../databases/index.ts'
import { loopbackOfTest } from '../databases/loopback.ts'
import { SimJournal } from './journal.ts'

const application = useApplication(async (servers) => overPg((await servers.startPostgres()).url(), 'journal'))
let real: SagaJournal
beforeAll(async () => {
  const { concordat, ledger } = application
  real = new SagaJournal(concordat, ledger.resource, 'concordat_saga')
  await real.open(true)
})

interface Call {
  readonly words: string
  readonly run: (journal: SagaJournal, send: Send) => Promise<unknown>
}

const STATES: readonly SagaState[] = ['running', 'turning', 'turning', 'stuck', 'compensated', 'done']
const STEP_STATES: readonly StepState[] = ['begun', 'done', 'refused', 'undone', 'due']

/** Generates a random journal call: two sagas, two runners, and epochs that are often stale. */
function drawCall(prng: Prng, epochs: ReadonlyMap<string, number>): Call {
  const [id, runner, step, event] = [
    prng.pick(['1', '2']),
    prng.pick(['r1', 'r2']),
    prng.pick(['a', 'b', 'c']),
    prng.pick(['x', 'y']),
  ]
  const epoch = (epochs.get(id) ?? 1) - (prng.chance(0.2) ? 1 : 0)
  const owned = { name: 'saga', id, epoch }
  const [state, stepState, place] = [prng.pick(STATES), prng.pick(STEP_STATES), prng.between(1, 9)]
  const problem = prng.chance(0.5) ? 'no' : undefined
  // The event times out either immediately or never.
  const withinMs = prng.pick([undefined, 0, 10_000_000])
  const row = { step, place, state: stepState, hasUndo: prng.chance(0.5), result: '7' }
  const wanted = [{ name: 'saga', version: place % 2 }]
  const calls: readonly (readonly [string, Call['run']])[] = [
    ['begin', (journal, send) => journal.begin(send, 'saga', id, '{}', prng.pick([runner]))],
    ['take', (journal, send) => journal.take(send, owned, runner)],
    ['take', (journal, send) => journal.take(send, owned, runner)],
    ['addStep', (journal, send) => journal.addStep(send, owned, row)],
    ['addStep', (journal, send) => journal.addStep(send, owned, row)],
    ['changeStep', (journal, send) => journal.changeStep(send, owned, step, stepState, '8')],
    ['listen', (journal, send) => journal.events.listen(send, owned, event, withinMs, 'late')],
    ['tell', (journal, send) => journal.tell(send, 'saga', id, event, prng.pick(['1']))],
    ['suspend', (journal, send) => journal.suspend(send, owned, [event], withinMs)],
    ['cancel', (journal, send) => journal.operations.cancel(send, 'saga', id, 'changed my mind')],
    ['retry', (journal, send) => journal.operations.retry(send, 'saga', id)],
    ['return', (journal, send) => journal.return(send, owned, 'running', '9', place % 3)],
    ['change', (journal, send) => journal.change(send, owned, state, '', problem)],
    ['beat', (journal, send) => journal.beat(send, runner)],
    ['leave', (journal, send) => journal.leave(send, runner)],
    ['ofRunner', (journal, send) => journal.ofRunner(send, runner)],
    ['abandoned', (journal, send) => journal.abandoned(send, wanted, 1_000_000, 5, ['r2'])],
    ['due', (journal, send) => journal.due(send, wanted, 5)],
    ['diverge', (journal, send) => journal.diverge(send, owned, 'other code')],
    ['note', (journal, send) => journal.events.putOwnedNote(send, owned, { note: VERSION_NOTE, number: place % 3 })],
    ['all', (journal, send) => journal.events.all(send, 'saga', id)],
  ]
  const [name, run] = prng.pick(calls)
  return { words: `${name} ${JSON.stringify({ ...owned, runner, event, withinMs, state, problem, row })}`, run }
}

/** The call's result, and the contents of the tables afterwards. Timestamps differ. */
async function answerOf(journal: SagaJournal, { run }: Call): Promise<unknown> {
  const answer = await journal
    .run(async (send) => run(journal, send))
    .catch((thrown: unknown) => {
      if (thrown instanceof NotWritten) return 'not written'
      throw thrown
    })
  const found = await journal.run(async (send) => {
    const rows = ['1', '2'].map(async (id) => ({
      saga: await journal.find(send, 'saga', id),
      steps: (await journal.steps(send, { name: 'saga', id })).toSorted((a, b) => a.step.localeCompare(b.step)),
    }))
    return [await rows[0], await rows[1]]
  })
  // Lists of sagas have no order, or one by time.
  if (Array.isArray(answer)) answer.sort((a, b) => a.id - b.id)
  return JSON.parse(JSON.stringify([answer ?? null, found], (key, value) => (key.endsWith('Ms') ? undefined : value)))
}

test('the simulated journal does to rows what the statements of the real one do', async () => {
  const net = loopbackOfTest()
  for (const seed of seeds(amount(1, 10))) {
    const name = `flights${seed}`
    const database = new SimDatabase({ name, engine: 'postgres' })
    SimJournal.createTables(database)
    database.serve(net.host())
    const resource = simResource(net.host(), { name, engine: 'postgres', sessions: 4, witness: false })
    const simulated = new SimJournal(application.concordat, resource, () => Date.now())
    await real.run(async (send) => {
      for (const table of ['', '_step', '_event', '_runner']) await send(`DELETE FROM "concordat_saga${table}"`)
    })
    const prng = new Prng(seed)
    const epochs = new Map<string, number>()
    for (let count = 0; count < 100; count++) {
      const call = drawCall(prng, epochs)
      const due = await answerOf(real, call)
      expect({ seed, count, call: call.words, answer: await answerOf(simulated, call) }).toEqual({
        ...{ seed, count, call: call.words, answer: due },
      })
      for (const id of ['1', '2']) {
        const row = await real.run((send) => real.find(send, 'saga', id))
        if (row !== undefined) epochs.set(id, row.epoch)
      }
    }
  }
})
