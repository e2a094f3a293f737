import type { Concordat } from '../../../../src/exports/concordat.ts'
import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { newName, withConcordat, withOutbox, withPool } from '../parts.ts'
import { consumerOf, publishAll } from './consumer.ts'
import { HeldResponse } from './held-response.ts'

/** The sessions of the outbox have MariaDB's `sql_mode` ORACLE, which reserves more words. The consumer writes a row. */
function inOracleMode(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const topic = newName()
  const receive = consumerOf(interpreter, topic)
  const publish = (messages: readonly { topic: string }[]) => Promise.all(messages.map((each) => receive(each.topic)))
  const setMode = (pool: Untyped): void =>
    pool.on('connection', (connection: Untyped) => connection.query("set sql_mode = 'ORACLE'"))
  const send = (concordat: Concordat, database: Untyped): Promise<void> =>
    withOutbox(app, { concordat, database, name: 'oracle', publish }, async (outbox) => {
      await concordat.transaction(() => outbox.send({ topic, key: topic, value: null }))
      await publishAll(outbox)
    })
  return withPool(app, setMode, ({ resource }) =>
    withConcordat(app, { decideIn: resource }, (own) => send(own, resource)),
  )
}

/** No process publishes. The message commits after a check has read the empty table, and before that check has ended. */
function commitDuringCheck(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const warned = Promise.withResolvers<boolean>()
  const logger = {
    ...app.logger,
    warn: (_: object, text: string) => void (text.includes('publish') && warned.resolve(true)),
  }
  const timer = setTimeout(warned.resolve, app.environment.patienceMs, false)
  let isSent = false
  const check = new HeldResponse((request) => isSent && request.includes('unpublished_outbox'))
  const send = (concordat: Concordat, database: Untyped): Promise<void> =>
    withOutbox(app, { concordat, database, name: 'unpublished', logger }, async (outbox) => {
      const mayCommit = Promise.withResolvers<void>()
      const committed = concordat.transaction(async () => {
        const id = await outbox.send({ topic: 'orders', value: null })
        isSent = true
        return mayCommit.promise.then(() => id)
      })
      const commit = (): Promise<unknown> => {
        mayCommit.resolve()
        return committed
      }
      const [id] = await Promise.all([committed, check.meanwhile(commit)])
      interpreter.expect(await warned.promise, 'missing-warning', 'no process publishes a message')
      await outbox.delete(id)
    })
  return withPool(app, check.watch, ({ resource }) =>
    withConcordat(app, { decideIn: resource }, (own) => send(own, resource)),
  ).finally(() => clearTimeout(timer))
}

export const ORACLE_MODE = { outbox: inOracleMode }
export const MISSING_PUBLISHER = { 'during-check': commitDuringCheck }
