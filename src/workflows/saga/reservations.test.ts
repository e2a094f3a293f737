import { expect, test } from 'vitest'
import { useApplication } from '../../../lab/support/saga/application.ts'
import { eachDialect } from '../../../lab/support/saga/ledgers.ts'
import { everyCrash, Refused, type Saga } from './index.ts'

eachDialect()('reservations over $driver', ({ driver, open }) => {
  const application = useApplication(open)

  interface Trip {
    readonly word: string
    readonly refuse?: boolean
  }

  /** Two reservations. Each word says what became of one. */
  const book = async (saga: Saga, { word, refuse }: Trip): Promise<string> => {
    const { add, remove } = application.ledger
    for (const thing of ['seat', 'room']) {
      await saga.tcc(thing, {
        try: async () => {
          await add(`${word} ${thing} held`)
          return { thing }
        },
        confirm: async (held) => {
          await remove(`${word} ${held.thing} held`)
          await add(`${word} ${held.thing} sold`)
        },
        cancel: (held) => remove(`${word} ${held.thing} held`),
      })
    }
    if (refuse === true) throw new Refused('the card was declined')
    return 'booked'
  }

  test('a reservation is confirmed once when the saga has returned, and cancelled when it has turned back', async () => {
    const trips = application.start()
    const trip = trips.define('trip', book)
    await trips.start()
    expect(await trip.run('1', { word: 'one' })).toBe('booked')
    expect(await application.found('one')).toEqual(['one room sold', 'one seat sold'])
    await expect(trip.run('2', { word: 'two', refuse: true })).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    expect(await application.found('two')).toEqual([])
  })

  test('a confirmation that fails for ever leaves the saga stuck, and it never turns back from there', async () => {
    const trips = application.start()
    let isMended = false
    const trip = trips.define('locked', async (saga, word: string) => {
      await saga.tcc('seat', {
        try: () => application.ledger.add(word).then(() => undefined),
        confirm: () => {
          if (!isMended) throw new Refused('the seat is locked')
        },
        cancel: () => application.ledger.remove(word),
      })
    })
    await trips.start()
    await expect(trip.run('1', 'locked')).rejects.toMatchObject({
      code: 'SAGA_STUCK',
      message: expect.stringContaining("step seat#confirm can't be confirmed: the seat is locked"),
    })
    expect((await trips.list({ state: 'stuck' })).map(({ id }) => id)).toEqual(['1'])
    expect(await trip.cancel('1', 'too late')).toBe(false)
    isMended = true
    expect(await trip.retry('1')).toBe(true)
    expect(await trip.run('1', 'locked')).toBeUndefined()
    expect(await application.found('locked')).toEqual(['locked'])
  })

  if (driver === 'pg')
    test('P1, P7: wherever its process dies, all reservations of a saga are confirmed, or all are cancelled', {
      tags: ['slow'],
    }, async () => {
      const trips = application.start()
      trips.define('trip', book)
      for (const refuse of [false, true]) {
        let run = 0
        await everyCrash(trips, 'trip', {
          input: (number) => ({ word: `crash${refuse}${number}-`, refuse }),
          check: async () => {
            const word = `crash${refuse}${run++}-`
            expect(await application.found(word)).toEqual(refuse ? [] : [`${word} room sold`, `${word} seat sold`])
          },
        })
      }
    })
})
