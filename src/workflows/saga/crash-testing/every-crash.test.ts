// @module-tag search
import pg from 'pg'
import { beforeAll, expect, test } from 'vitest'
import { amount, batches } from '../../../../lab/support/base/extent.ts'
import { testEach } from '../../../../lab/support/base/tags.ts'
import { quiet, useApplication } from '../../../../lab/support/saga/application.ts'
import { GeneratedWorld } from '../../../../lab/support/saga/generated.ts'
import { drawPlan, eventsOf, type Plan } from '../../../../lab/support/saga/generated-plan.ts'
import { type Ledger, overPg } from '../../../../lab/support/saga/ledgers.ts'
import { Prng } from '../../../base/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { outside } from '../../../databases/sql/index.ts'
import type { LocalServer } from '../../../demo/local-databases/index.ts'
import { type CrashedSaga, everyCrash, Sagas } from '../index.ts'
import { SagaJournal } from '../journal/saga-journal.ts'
import type { Owned, StepRow, StepState } from '../journal/saga-rows.ts'

let server: LocalServer
let elsewhere: Ledger
const application = useApplication(
  async (servers) => {
    server = await servers.startPostgres({ settings: { max_connections: '200' } })
    return overPg(server.url(), 'generated')
  },
  async () => {
    const admin = new pg.Client(server.url())
    await admin.connect()
    await admin.query('CREATE DATABASE elsewhere')
    await admin.end()
    elsewhere = await overPg(server.url('elsewhere'), 'elsewhere')
    return [elsewhere]
  },
)
let world: GeneratedWorld
beforeAll(async () => {
  world = new GeneratedWorld([application.ledger.resource, elsewhere.resource] as never)
  await world.create()
})

/** Walks through all crashes of the saga that a seed draws. @throws when its data are not as they should be */
async function walk(seed: number, Journal: typeof SagaJournal): Promise<void> {
  const plan = drawPlan(new Prng(seed))
  const { concordat, ledger } = application
  const journal = new Journal(concordat, ledger.resource, 'concordat_saga')
  const sagas = new Sagas(
    concordat,
    { name: 'test', database: ledger.resource, create: true, logger: quiet },
    { journal },
  )
  const check = async (run: CrashedSaga): Promise<void> => {
    const problems = await world.problems(plan, run)
    if (problems.length > 0) throw new Error(`${problems.join('; ')}. Seed ${seed}: ${JSON.stringify(plan)}`)
  }
  const saga = sagas.define<Plan, void>(`generated ${seed}`, world.run)
  await everyCrash(saga, plan, check, { events: eventsOf(plan), cancel: seed % 2 === 0 })
}

/** The sagas of seeds 4 and 5 are short, and work in two databases. */
const BATCHES = [{ batch: [4, 5] }, ...batches(amount(4, 24), 100)]

testEach(BATCHES, (_, index) => (index === 0 ? [] : ['slow']))(
  'P1, P7: generated sagas are done whole or compensated whole, wherever their process dies, from seed $batch.0',
  async ({ batch }) => {
    const atOnce = 4
    for (let next = 0; next < batch.length; next += atOnce) {
      await Promise.all(batch.slice(next, next + atOnce).map((seed) => walk(seed, SagaJournal)))
    }
  },
)

/** The receipt is committed by itself, before the work. */
class ReceiptOutside extends SagaJournal {
  override async sendIn(): Promise<Send> {
    return (text, ...values) => outside(() => this.plainly(text, ...values))
  }
}

/** A call is noted when it is over, and not before it leaves. */
class LateCompensation extends SagaJournal {
  readonly #begun = new Map<string, StepRow>()

  override async addStep(send: Send, owned: Owned, row: StepRow): Promise<void> {
    if (row.state !== 'begun') return super.addStep(send, owned, row)
    this.#begun.set(`${owned.id} ${row.step}`, row)
  }

  override async changeStep(send: Send, owned: Owned, step: string, state: StepState, result: string): Promise<void> {
    const row = this.#begun.get(`${owned.id} ${step}`)
    this.#begun.delete(`${owned.id} ${step}`)
    if (row !== undefined) return super.addStep(send, owned, { ...row, state, result })
    return super.changeStep(send, owned, step, state, result)
  }
}

/** Compensations run in the order of the steps. */
class Forwards extends SagaJournal {
  override async steps(send: Send, owned: Owned): Promise<readonly StepRow[]> {
    return (await super.steps(send, owned)).map((row) => ({ ...row, place: 1_000 - row.place }))
  }
}

/** Receipts of this state are not written. */
const without = (state: StepState): typeof SagaJournal =>
  class extends SagaJournal {
    override async addStep(send: Send, owned: Owned, row: StepRow): Promise<void> {
      if (row.state !== state) await super.addStep(send, owned, row)
    }
  }

test.each([
  { mistake: 'a receipt outside of its step’s transaction', Journal: ReceiptOutside, seed: 11 },
  { mistake: 'a compensation that is registered too late', Journal: LateCompensation, seed: 8 },
  { mistake: 'compensations in the wrong order', Journal: Forwards, seed: 25 },
  { mistake: 'a refusal that is not stored', Journal: without('refused'), seed: 26 },
  { mistake: 'a confirmation that is not stored', Journal: without('due'), seed: 36 },
])('generated sagas find a planted mistake: $mistake', async ({ Journal, seed }) => {
  // The seed found it before. After a change of the generator a later one will.
  let found: unknown
  for (let next = seed; found === undefined && next < seed + 30; next++) {
    found = await walk(next, Journal).catch((error: unknown) => error)
  }
  expect(String(found)).toContain('when the process was')
})
