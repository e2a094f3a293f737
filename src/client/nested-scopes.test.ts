import { expect, onTestFinished, test } from 'vitest'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { Restorer } from '../databases/sql/index.ts'
import { Concordat } from './concordat.ts'
import { runNested } from './propagation.ts'

test("an ORM's object is unsaved again after a nested rollback, and as it was after a failed attempt", async () => {
  const concordat = Concordat.over(new ScriptedCoordinators(), {})
  onTestFinished(() => concordat.close())
  const account = { balance: 100, stored: 100 }
  const restorer = new Restorer<typeof account>((object) => {
    const before = { ...object }
    return { restore: () => void Object.assign(object, before) } as never
  })
  const save = () => restorer.saves([account], async () => Object.assign(account, { stored: account.balance }))
  const fail = () => Promise.reject(new Error('sold out'))
  let afterNested: unknown
  const work = async (): Promise<void> => {
    restorer.changes(account)
    account.balance = 90
    await runNested(() => save().then(fail)).catch(() => {})
    const debit = async (): Promise<void> => {
      restorer.changes(account)
      account.balance -= 10
      await save().then(fail)
    }
    await runNested(debit).catch(() => {})
    afterNested = { ...account }
    await save().then(fail)
  }
  await expect(concordat.transaction(work)).rejects.toThrow('sold out')
  expect(afterNested).toEqual({ balance: 90, stored: 100 })
  expect(account).toEqual({ balance: 100, stored: 100 })
})
