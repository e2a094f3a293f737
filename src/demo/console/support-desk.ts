import { silentLogger } from '../../base/index.ts'
import { Concordat } from '../../client/index.ts'
import { postgres } from '../../databases/postgres/index.ts'
import { outbox } from '../../workflows/messages/index.ts'
import { Refused, sagas } from '../../workflows/saga/index.ts'
import { openPostgres } from '../companies.ts'

/**
 * Sagas that need a person, to try the console with: one is stuck until it is retried, and one waits for an event.
 * They have a database of their own, so the audit does not count them.
 *
 * @returns a function that stops their runner
 */
export async function startSupportDesk(url: string): Promise<() => Promise<void>> {
  const pool = openPostgres(url, 4)
  const support = postgres(pool, { name: 'support' })
  const logger = silentLogger
  const concordat = new Concordat({ decideIn: support, logger })
  const mails = outbox(concordat, {
    database: support,
    name: 'support',
    create: true,
    logger,
    publish: async () => {},
  })
  const desk = sagas(concordat, { name: 'demo', database: support, create: true, logger })
  const mail = (guest: string, text: string) => mails.send({ topic: 'mails', key: guest, value: { text } })

  let isAccountLocked = true
  const changeTrip = desk.define('change-trip', async (saga, { guest, fee }: { guest: string; fee: number }) => {
    await saga.step('hold-seat', () => ({ seat: '14C' }), { compensate: () => mail(guest, 'Your trip is unchanged.') })
    await saga.call('charge-fee', () => ({ charge: 'ch-5081', amount: fee }), {
      compensate: () => {
        if (!isAccountLocked) return
        isAccountLocked = false
        throw new Refused('the card company has locked the account for a moment')
      },
    })
    await saga.step('move-room', () => {
      throw new Refused('the hotel is full on that night')
    })
  })
  const refund = desk.define('refund', async (saga, { guest }: { guest: string; amount: number }) => {
    await saga.step('confirm-receipt', () => mail(guest, 'We have received your request.'))
    await saga.event('approved')
    return saga.call('pay-out', () => 'paid')
  })

  await mails.start()
  await desk.start()
  await concordat.transaction(async () => {
    await changeTrip.begin('trip-4711', { guest: 'guest-17', fee: 45 })
    await refund.begin('refund-208', { guest: 'guest-52', amount: 180 })
  })
  return async () => {
    await Promise.allSettled([desk.close(), mails.close()])
    await concordat.close()
    await pool.end()
  }
}
