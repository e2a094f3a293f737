// What a caller learns after a commit that did not go smoothly.
import { tracingChannel } from 'node:diagnostics_channel'
import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { programOf } from '../../../../scripts/lib/needs.ts'
import type { Step } from '../../../../src/client/tracing.ts'
import type { Interpreter } from '../../interpreter.ts'
import { SIDES } from '../../program.ts'
import type { Untyped } from '../../stacks/client.ts'
import { causesOf } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { book, withReplica } from './replica.ts'

/** The caller's documented wait for phase two. */
const FINISH_WAIT_MS = 5_000
const BOOLEAN = 16

/** The connection breaks before the first COMMIT PREPARED. The caller still reads its own write. */
function cut(interpreter: Interpreter): Promise<void> {
  let cuts = 0
  const delay = async (socket: Socket): Promise<unknown> => cuts++ === 0 && socket.destroy()
  return withReplica(interpreter.app, { hold: { text: 'COMMIT PREPARED', delay } }, async (replica) => {
    let [id, startMs] = [0, 0]
    await book(interpreter, replica, SIDES, (_, last) => ([id, startMs] = [last, performance.now()]))
    const hasWaited = performance.now() - startMs >= FINISH_WAIT_MS
    const isVisible = async (): Promise<boolean> =>
      (await interpreter.app.databases.b.pool.handle.query('select from bookings where id = $1', [id])).rowCount > 0
    interpreter.expect(hasWaited || (await isVisible()), 'wrong-answer', 'the caller cannot read its own write')
    // Only this replica would finish the branch.
    while (!(await isVisible())) await replica.concordat.resolve()
  })
}

/** A replica stalls after its decision. A recovery job uses pg-native, with a parser that leaves booleans as text. */
function native(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const pg = createRequire(join(programOf('pg-native'), 'package.json'))('pg')
  const types = new pg.TypeOverrides()
  types.setTypeParser(BOOLEAN, (text: string) => text)
  const createPool = (url: string): Untyped =>
    new pg.native.Pool({ connectionString: url, nativeConnectionString: url, types }).on('error', () => {})
  const [decided, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const delay = (): Promise<void> => {
    decided.resolve()
    return resumed.promise
  }
  return withReplica(app, { hold: { text: 'COMMIT PREPARED', delay } }, async (replica) => {
    let txid = ''
    const booking = book(interpreter, replica, SIDES, (own) => (txid = own))
    await Promise.race([decided.promise, booking])
    const outcome = await withReplica(app, { createPool }, async ({ concordat }) => {
      await concordat.resolve()
      return concordat.outcome(txid)
    }).finally(resumed.resolve)
    await booking
    interpreter.expect(outcome === 'committed', 'wrong-answer', `outcome() says ${outcome} after a commit`)
  })
}

/** The only database becomes unreachable at its COMMIT, so `outcome()` cannot search for the witness row. */
export function unreachable(interpreter: Interpreter): Promise<void> {
  let isDown = false
  const delay = async (socket: Socket, written: string): Promise<void> => {
    isDown ||= /XA COMMIT .* ONE PHASE/.test(written)
    if (isDown) socket.destroy()
  }
  return withReplica(interpreter.app, { hold: { text: '', delay }, witness: true }, async (replica) => {
    let txid = ''
    await book(interpreter, replica, [SIDE], (own) => (txid = own)).catch(() => {})
    const answer = await replica.concordat.outcome(txid, { timeoutMs: 100 }).catch((error) => causesOf(error)[0]?.code)
    isDown = false
    interpreter.expect(answer === 'COORDINATOR_UNAVAILABLE', 'wrong-answer', `outcome() ends with ${answer}`)
  })
}

/** A listener of the pool throws when the session returns after its commit. */
function listener(interpreter: Interpreter): Promise<void> {
  return withReplica(interpreter.app, {}, async (replica) => {
    let branch: unknown
    const onRelease = (_: unknown, client: Untyped): void => {
      if (client.processID === branch) throw new Error('the listener has failed')
    }
    replica.pools[SIDE].on('release', onRelease)
    await book(interpreter, replica, [SIDE], async () => {
      branch = (await replica.databases[SIDE].query('select pg_backend_pid() as pid')).rows[0].pid
    })
  })
}

/** Part of an escaped transaction may be committed, so its span must not say that it was aborted. */
async function traced(interpreter: Interpreter): Promise<void> {
  const { concordat, databases } = interpreter.app
  const { resource, ofConnection } = databases[SIDE]
  const { start } = tracingChannel('concordat:step')
  const spans: Step[] = []
  const note = (step: unknown): void => void spans.push(step as Step)
  start.subscribe(note)
  await concordat.transaction(async (tx) => ofConnection(await tx.enlist(resource)).opaque!('commit')).catch(() => {})
  start.unsubscribe(note)
  const outcome = spans.find(({ name }) => name === 'concordat.transaction')?.attributes['concordat.outcome']
  interpreter.expect(outcome === 'unknown', 'wrong-answer', `the span of an escape says ${outcome}`)
}

export const UNCLEAR = { cut, native, listener, traced }
