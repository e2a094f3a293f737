// @module-tag search
import * as fc from 'fast-check'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger } from '../../src/base/index.ts'
import type { ActiveTransaction } from '../../src/client/active-transaction.ts'
import { afterCommit, afterRollback, Concordat, type SendCall, service } from '../../src/client/index.ts'
import { ambientTransaction, BranchEscapedError } from '../../src/databases/sql/index.ts'
import type { JoinHandler, Joining } from '../../src/participant/joining/index.ts'
import { until } from '../support/waiting.support.ts'
import { joiningOf, LoneCoordinator, Places, withMariadb } from './joining.support.ts'

describe('hooks in a joined call', { tags: ['slow', 'mariadb'] }, () => {
  const logger = { ...silentLogger, warn: vi.fn() }
  let places: Places
  let fleet: LoneCoordinator
  let concordat: Concordat
  let joins: Joining
  let stock: Places['stock']
  let mail: Places['mail']
  let events: string[]

  beforeAll(async () => {
    places = await Places.start(withMariadb)
    fleet = await LoneCoordinator.start(places)
    ;({ stock, mail } = places)
  })
  afterAll(async () => {
    await fleet.stop()
    await places.close()
  })
  beforeEach(async () => {
    await places.clear()
    events = []
    logger.warn.mockClear()
    concordat = new Concordat({ coordinators: fleet.addresses, secret: SECRET, timeoutMs: NEVER_MS })
    onTestFinished(() => concordat.close())
    joins = await replica()
  })

  const replica = () => joiningOf(fleet, { resources: [stock, mail], logger, timeoutMaxMs: NEVER_MS })
  const note = (what: string) => stock.query('insert into entries values ($1)', [what])
  const calling =
    (handler: JoinHandler<unknown>, signal?: AbortSignal): SendCall<void> =>
    async ({ ticket, report }) => {
      const result = await joins.run(ticket, handler, { signal })
      report(result.report)
      if (!result.ok) throw result.error
    }

  function register(name: string): void {
    afterCommit(() => events.push(`${name} committed`))
    afterRollback(() => events.push(`${name} rolled back`))
    ambientTransaction()!.hooks!.restoreOnFailure(() => events.push(`${name} restored`))
  }

  async function expectEvents(...expected: string[]): Promise<void> {
    await until('the hooks have run', () => events.length >= expected.length)
    expect(events.toSorted()).toEqual(expected.toSorted())
  }

  test('each call runs the hooks of its own outcome once, whatever it did and however the transaction ends', async () => {
    const WORK = {
      nothing: async () => {},
      reads: () => stock.query('select 1'),
      writes: note,
      'reads and writes': (name: string) =>
        stock.query('select 1').then(() => mail.query('insert into entries values (?)', [name])),
      'writes twice': (name: string) => note(name).then(() => mail.query('insert into entries values (?)', [name])),
    }
    const call = fc.record({ work: fc.constantFrom(...Object.values(WORK)), fails: fc.boolean() })
    const end = fc.constantFrom('commit', 'commit', 'throw', 'vote to abort')
    await stock.query('create table unique_late (id int unique deferrable initially deferred)')
    let runs = 0
    const property = fc.asyncProperty(fc.array(call, { minLength: 1, maxLength: 3 }), end, async (calls, end) => {
      const names = calls.map((_, index) => `${runs}.${index}`)
      runs += 1
      events = []
      const ended = concordat.transaction(async (tx) => {
        for (const [index, { work, fails }] of calls.entries()) {
          const handler = async (): Promise<void> => {
            register(names[index]!)
            await work(names[index]!)
            if (fails) throw new Error('sold out')
          }
          await tx
            .call(calling(handler), { optional: true, independent: true })
            .catch((error) => expect(error.message).toBe('sold out'))
        }
        expect(events.filter((event) => event.endsWith('committed'))).toEqual([])
        if (end === 'throw') throw new Error('no money')
        if (end !== 'commit')
          await tx.call(
            calling(() => stock.query('insert into unique_late values (1), (1)')),
            { independent: true },
          )
      })
      const failure = await ended.then(
        () => 'commit',
        ({ reason }) => (reason === 'votedAbort' ? 'vote to abort' : 'throw'),
      )
      expect(failure).toBe(end)
      await expectEvents(
        ...names.flatMap((name, index) =>
          end === 'commit' && !calls[index]!.fails
            ? [`${name} committed`]
            : [`${name} restored`, `${name} rolled back`],
        ),
      )
    })
    const examples = Object.values(WORK).flatMap((work) =>
      (['commit', 'throw', 'vote to abort'] as const).map((end) => [[{ work, fails: false }], end]),
    )
    await fc.assert(property, { seed: SEED, numRuns: amount(30, 400), examples: examples as never, endOnFailure: true })
    await places.quiet()
  })

  test('afterCommit finds the rows of its call, and runs outside the transaction', async () => {
    const handler = async (): Promise<void> => {
      await mail.query("insert into entries values ('mail')")
      await note('stock')
      afterCommit(async () => events.push(...(await places.entries()), String(ambientTransaction())))
    }
    await concordat.transaction((tx) => tx.call(calling(handler)))
    await expectEvents('mail', 'stock', 'undefined')
  })

  test.for(['writes', 'uses no database'])('a repeated call that %s is rolled back in a commit', async (kind) => {
    const other = await replica()
    const handler = (name: string) => async () => {
      register(name)
      if (kind === 'writes') await note(name)
    }
    await concordat.transaction((tx) =>
      tx.call(async (call) => {
        await other.run(call.ticket, handler('lost'))
        await calling(handler('reported'))(call)
      }),
    )
    await expectEvents('reported committed', 'lost restored', 'lost rolled back')
  })

  test('a handler that outlives its cancelled call still gets its clean-up', async () => {
    const cancel = new AbortController()
    const handler = async (): Promise<void> => {
      afterRollback(() => events.push('early'))
      cancel.abort()
      await expectEvents('early')
      afterRollback(() => events.push('late'))
    }
    const ended = concordat.transaction((tx) => tx.call(calling(handler, cancel.signal)))
    await expect(ended).rejects.toMatchObject({ reason: 'cancelled' })
    await expectEvents('early', 'late')
  })

  test('a hook in a savepoint that is rolled back counts as rolled back', async () => {
    const handler = async (): Promise<void> => {
      await stock.query('savepoint a')
      afterCommit(() => events.push('wrong'))
      afterRollback(() => events.push('undone'))
      await stock.query('rollback to a')
      await note('kept')
    }
    await concordat.transaction((tx) => tx.call(calling(handler)))
    await expectEvents('undone')
  })

  test('P10: neither kind runs after an escape, and that is logged', async () => {
    const handler: JoinHandler<void> = async (tx) => {
      register('call')
      const branch = await (tx as ActiveTransaction).branchIn(stock)
      Object.defineProperty(branch, 'poisonedBy', { value: new BranchEscapedError(branch.gid) })
    }
    await expect(concordat.transaction((tx) => tx.call(calling(handler)))).rejects.toMatchObject({
      code: 'BRANCH_ESCAPED',
    })
    await joins.close()
    expect(events).toEqual(['call restored'])
    expect(logger.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('did not run'))
  })

  test('P8: a service that closes after its vote runs neither kind and logs that, and the resolver commits', async () => {
    await concordat.transaction(async (tx) => {
      await tx.call(calling(() => note('voted').then(() => register('call'))))
      await joins.close()
      expect(events).toEqual(['call restored'])
      expect(logger.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('did not run'))
    })
    await places.quiet()
    expect([await places.entries(), events]).toEqual([['voted'], ['call restored']])
  })

  test('a call with hooks and no branch number left fails with advice', async () => {
    const handler: JoinHandler<void> = async (tx) => {
      await tx!.enlist(service('payments'))
      register('call')
    }
    await expect(concordat.transaction((tx) => tx.call(calling(handler), { branches: 1 }))).rejects.toThrow(
      '{ branches }',
    )
    await expectEvents('call restored', 'call rolled back')
  })
})
