// @module-tag search
import { expect, test } from 'vitest'
import { amount } from '../../../lab/support/base/extent.ts'
import { useApplication } from '../../../lab/support/saga/application.ts'
import { eachDialect } from '../../../lab/support/saga/ledgers.ts'
import { Refused, type Saga } from './index.ts'
import { SagaJournal } from './journal/saga-journal.ts'

const SAGAS = amount(200, 400)
const CALLERS = 40

eachDialect()('the fence over $driver', ({ open }) => {
  const application = useApplication(open)

  test('each step takes effect once while two busy runners take sagas from each other', async () => {
    const { concordat, ledger } = application
    const book = async (saga: Saga, number: number): Promise<void> => {
      for (const word of [`${number} seat`, `${number} room`]) {
        // A step that ran twice would violate the table's key, and so turn its saga back.
        await saga.step(word, () => ledger.add(word).then(() => {}), { compensate: () => ledger.remove(word) })
      }
      if (number % 2 === 1) throw new Refused('no')
    }
    const journal = new SagaJournal(concordat, ledger.resource, 'concordat_saga')
    let takeovers = 0
    const both = [0, 1].map(() => application.start({ onTaken: () => void takeovers++ }))
    const trips = both.map((each) => each.define('trip', book))
    for (const each of both) await each.start()

    const numbers = Array.from({ length: SAGAS }, (_, number) => number)
    const left = numbers.values()
    const call = async (): Promise<void> => {
      for (const number of left) {
        const side = (number >> 1) % 2
        const end = trips[side]!.run(String(number), number, { waitMs: Number.POSITIVE_INFINITY }).then(
          () => 'done',
          String,
        )
        // The runner counts as dead until its next heartbeat, and goes on working.
        if (number % 25 === 24) await journal.runPlain((send) => journal.leave(send, both[side]!.runner.id))
        both[1 - side]!.runner.look()
        expect(await end).toMatch(number % 2 === 0 ? /^done$/ : /is compensated: no$/)
      }
    }
    await Promise.all(Array.from({ length: CALLERS }, call))
    const booked = numbers.filter((number) => number % 2 === 0).flatMap((n) => [`${n} seat`, `${n} room`])
    expect((await ledger.words()).sort()).toEqual(booked.sort())
    expect(takeovers).toBeGreaterThan(0)
  })
})
