// These methods commit by themselves, so a transaction must refuse them.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Outbox } from '../../../../src/exports/messages.ts'
import type { SagaDefinition, Sagas } from '../../../../src/exports/saga.ts'
import type { Application } from '../../application.ts'
import { planWrites } from '../../callbacks/workflows.ts'
import { permitAbort, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { newName, UNTIL_END, withOutbox, withSagas } from '../parts.ts'
import type { Perform } from '../performers.ts'

interface Change {
  make(): Promise<unknown>
  isMade(): Promise<boolean>
}

/** Creates what a method changes, and passes the change to `use`. */
type Arrange = (app: Application, use: (change: Change) => Promise<void>) => Promise<void>

type Trip = SagaDefinition<null, unknown>

const FUTURE = new Date('2100-01-01')
const ID = '1'

/** The oracle reads only rows, so a row stands for the change. */
function maintain(arrange: Arrange): Perform {
  return async (interpreter, context) => {
    const { app } = interpreter
    permitAbort(context)
    const inTransaction = AsyncLocalStorage.snapshot()
    const use = ({ make, isMade }: Change): Promise<void> =>
      replied(async (reply) => {
        const write = planWrites(interpreter, [SIDE], reply, context)
        await inTransaction(make).finally(async () => (await isMade()) && write())
      })
    await app.outside(() => arrange(app, use))
  }
}

function ofMessage(change: (outbox: Outbox, id: string) => Promise<Change>): Arrange {
  return (app, use) =>
    withOutbox(app, { name: 'maintenance' }, async (outbox) => {
      const id = await outbox.send({ topic: 'orders', value: null })
      await use(await change(outbox, id)).finally(() => outbox.delete(id))
    })
}

async function isPending(outbox: Outbox, id: string): Promise<boolean> {
  return (await outbox.list()).some((each) => each.id === id)
}

function removal(method: 'delete' | 'setAside'): Arrange {
  return ofMessage(async (outbox, id) => ({
    make: () => outbox[method](id),
    isMade: async () => !(await isPending(outbox, id)),
  }))
}

const putBack = ofMessage(async (outbox, id) => {
  await outbox.setAside(id)
  return { make: () => outbox.putBack(id), isMade: () => isPending(outbox, id) }
})

const deleteBefore: Arrange = async ({ inboxes }, use) => {
  const [inbox, id] = [inboxes[SIDE]!, newName()]
  await inbox.once(id, () => {})
  await use({ make: () => inbox.deleteBefore(FUTURE), isMade: () => inbox.once(id, () => {}) })
}

/** Changes a saga in this state. No runner is left, so only the method changes its row. */
function ofSaga(state: 'running' | 'stuck' | 'done', change: (trip: Trip, sagas: Sagas) => Promise<unknown>): Arrange {
  return async (app, use) => {
    const name = newName()
    const refusal: Error = new (await app.load('saga')).Refused('the program changed its mind')
    const define = (sagas: Sagas): Trip =>
      sagas.define<null, unknown>(name, async (saga) => {
        await saga.step('seat', () => {}, { compensate: () => Promise.reject(refusal) })
        if (state === 'stuck') throw refusal
      })
    await withSagas(app, {}, async (sagas) => {
      const trip = define(sagas)
      if (state === 'running') return trip.begin(ID, null)
      await sagas.start()
      return trip.run(ID, null, UNTIL_END).catch((error) => error.code === 'SAGA_STUCK' || Promise.reject(error))
    })
    await withSagas(app, {}, async (sagas) => {
      const view = async () => JSON.stringify((await sagas.list()).find((each) => each.name === name))
      const [trip, before] = [define(sagas), await view()]
      await use({ make: () => change(trip, sagas), isMade: async () => (await view()) !== before })
    })
  }
}

export const MAINTENANCE = {
  delete: maintain(removal('delete')),
  setAside: maintain(removal('setAside')),
  putBack: maintain(putBack),
  deleteBefore: maintain(deleteBefore),
  cancel: maintain(ofSaga('running', (trip) => trip.cancel(ID, 'too late'))),
  retry: maintain(ofSaga('stuck', (trip) => trip.retry(ID))),
  skip: maintain(ofSaga('stuck', (trip) => trip.skip(ID, 'seat', { by: 'operator', reason: 'done by hand' }))),
  deleteEnded: maintain(ofSaga('done', (_, sagas) => sagas.deleteEnded(FUTURE))),
}
