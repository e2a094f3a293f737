import 'reflect-metadata'
import { once } from 'node:events'
import { join } from 'node:path'
import { status } from '@grpc/grpc-js'
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ClientProxyFactory, MessagePattern, Transport } from '@nestjs/microservices'
import { firstValueFrom, of } from 'rxjs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import type { ActiveTransaction } from '../../src/client/active-transaction.ts'
import { currentTransaction, type SendCall } from '../../src/client/index.ts'
import { BranchEscapedError, outside } from '../../src/databases/sql/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import type { JoinResult } from '../../src/participant/joining/index.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { grpcClient, refusingOnce, serveGrpc } from './grpc.support.ts'
import { joiningOf } from './joining.support.ts'
import { Shop } from './shop.support.ts'

describe('joining without HTTP', { tags: ['slow'] }, () => {
  const shop = new Shop()
  const { note, expectEntries } = shop

  /** A transaction that writes an entry itself, and makes one call. */
  const order = <T>(send: SendCall<T>, signal?: AbortSignal): Promise<T> =>
    shop.concordat.transaction({ signal }, async (tx) => {
      await note('caller')
      return tx.call(send)
    })

  describe('over gRPC', () => {
    test('the work of a chain of services commits with the caller, and reports with commas arrive whole', async () => {
      const last = grpcClient(await serveGrpc(await joiningOf(shop.fleet, { resources: [shop.stock] }), note))
      const middle = await serveGrpc(shop.joins, async (what) => {
        await note(what)
        await currentTransaction()!.call(last('last'))
      })
      expect(await order(grpcClient(middle)('middle'))).toBe('noted')
      await expectEntries('caller', 'last', 'middle')
    })

    test('a failure brings its report, so the abort reaches the services behind it', async () => {
      const last = grpcClient(await serveGrpc(await joiningOf(shop.fleet, { resources: [shop.stock] }), note))
      const middle = await serveGrpc(shop.joins, async () => {
        await currentTransaction()!.call(last('last'))
        throw Object.assign(new Error('sold out'), { code: status.FAILED_PRECONDITION })
      })
      const reports: unknown[] = []
      const send = grpcClient(middle)('middle')
      const ordered = order((call) =>
        send({
          ...call,
          report: (report) => {
            reports.push(report)
            call.report(report)
          },
        }),
      )
      await expect(ordered).rejects.toMatchObject({ code: status.FAILED_PRECONDITION, details: 'sold out' })
      expect(reports).toEqual([[expect.stringMatching(/;failed;stock;\d+:rows:stock:/)]])
      await expectEntries()
    })

    test('a deadline of gRPC aborts the transaction even if its error is caught', async () => {
      const send = grpcClient(
        await serveGrpc(shop.joins, (what, signal) => note(what).then(() => once(signal, 'abort'))),
      )
      const ended = shop.concordat.transaction(async (tx) => {
        await note('caller')
        const error = await tx.call(send('late', { deadline: Date.now() + 300 })).catch((thrown) => thrown)
        expect(error.code).toBe(status.DEADLINE_EXCEEDED)
      })
      await expect(ended).rejects.toMatchObject({ reason: 'callFailed' })
      await expectEntries()
    })

    test('a cancelled call is rolled back while its handler still runs', async () => {
      const caller = new AbortController()
      const address = await serveGrpc(shop.joins, async (what) => {
        await note(what)
        caller.abort()
        await new Promise(() => {})
      })
      await expect(order(grpcClient(address)('service'), caller.signal)).rejects.toMatchObject({ reason: 'cancelled' })
      await expectEntries()
    })

    test('a transparent retry joins once', async () => {
      const proxy = await refusingOnce(await serveGrpc(shop.joins, note))
      await order(grpcClient(proxy.address)('service'))
      expect(proxy.streams()).toBe(2)
      await expectEntries('caller', 'service')
    })

    test('under a retry policy, only the attempt that succeeded commits', async () => {
      const backoff = { initialBackoff: '0.1s', maxBackoff: '0.1s', backoffMultiplier: 1 }
      const retryPolicy = { maxAttempts: 2, retryableStatusCodes: ['UNAVAILABLE'], ...backoff }
      let attempts = 0
      const address = await serveGrpc(shop.joins, async () => {
        await note(`attempt ${++attempts}`)
        if (attempts === 1) throw Object.assign(new Error('restarting'), { code: status.UNAVAILABLE })
      })
      await order(grpcClient(address, { retryPolicy })('service'))
      await expectEntries('attempt 2', 'caller')
    })

    test.for(['hang', 'answer'])(
      'the work of a server that is killed commits only if it has responded: %s',
      async (request) => {
        program()
        const orders = {
          coordinators: shop.fleet.addresses,
          cluster: shop.fleet.cluster,
          secret: SECRET,
          url: shop.places.stockUrl,
        }
        const server = TestProcess.node([join(root, 'test/joining/grpc-service.mjs'), JSON.stringify(orders)])
        const send = grpcClient(`127.0.0.1:${await server.says(/listens on (\d+)/)}`)(request)
        const ended = order(async (call) => {
          const answer = send(call)
          answer.catch(() => {})
          await (request === 'hang' ? server.says(/(written)/) : answer)
          await server.kill()
          return answer
        })
        if (request === 'hang') await expect(ended).rejects.toMatchObject({ code: status.UNAVAILABLE })
        else await ended
        await expectEntries(...(request === 'hang' ? [] : ['answer', 'caller']))
      },
    )
  })

  test('a NestJS microservice over TCP commits and fails with each of its concurrent callers', async () => {
    class Stock {
      async note({ ticket, what }: { ticket?: string; what: number }) {
        const { ok, error, report } = await shop.joins.run(ticket, async () => {
          await note(`service ${what}`)
          if (what % 3 === 1) throw new Error('sold out')
        })
        return { report, error: ok ? undefined : (error as Error).message }
      }
    }
    class Service {}
    MessagePattern('note')(Stock.prototype, 'note', Object.getOwnPropertyDescriptor(Stock.prototype, 'note')!)
    Controller()(Stock)
    Module({ controllers: [Stock] })(Service)
    const options = { host: '127.0.0.1', port: (await freePorts(1))[0]! }
    const service = await NestFactory.createMicroservice(Service, { transport: Transport.TCP, options, logger: false })
    await service.listen()
    const client = ClientProxyFactory.create({ transport: Transport.TCP, options })
    onTestFinished(async () => {
      await client.close()
      await service.close()
    })

    const buy = (what: number) =>
      shop.concordat.transaction(async (tx) => {
        await note(`caller ${what}`)
        await tx.call(async ({ ticket, report }) => {
          const reply = await firstValueFrom(client.send('note', { ticket, what }))
          report(reply.report)
          if (reply.error) throw new Error(reply.error)
        })
        if (what % 3 === 2) throw new Error('no money')
        return 'bought'
      })
    const results = await Promise.all([0, 1, 2, 3, 4, 5].map((what) => buy(what).catch(({ message }) => message)))
    expect(results).toEqual(['bought', 'sold out', 'no money', 'bought', 'sold out', 'no money'])
    // The connection was opened in a transaction, but a message without a ticket is an ordinary one.
    expect(await firstValueFrom(client.send('note', { what: 6 }))).toEqual({})
    await expectEntries('caller 0', 'caller 3', 'service 0', 'service 3', 'service 6')
  })

  describe('mistakes', () => {
    /** Calls the service directly, and overlooks its result. */
    async function overlooking(handler: () => unknown): Promise<{ result: JoinResult<unknown>; error: unknown }> {
      const answered = Promise.withResolvers<JoinResult<unknown>>()
      const error = await order(async ({ ticket, report }) => {
        const result = await outside(() => shop.joins.run(ticket, handler))
        answered.resolve(result)
        report(result.report)
      }).catch((thrown: unknown) => thrown)
      return { result: await answered.promise, error }
    }

    test.for([
      ['forgets an await', (): void => void note('service').catch(() => {}), 'await everything'],
      ['returns an Observable', () => of(1), 'lastValueFrom'],
      ['returns a hand-written iterator', () => ({ next: () => note('service') }), 'lastValueFrom'],
      ['returns an Observable without pipe()', () => ({ subscribe: () => note('service') }), 'lastValueFrom'],
    ] as const)('a handler that %s fails on both sides', async ([, handler, advice]) => {
      const { result, error } = await overlooking(handler)
      expect(result).toMatchObject({ ok: false, error: { message: expect.stringContaining(advice) } })
      expect(error).toMatchObject({ reason: 'callFailed' })
      await expectEntries()
    })

    test('P10: the report of a failure carries an escape', async () => {
      const { error } = await overlooking(async () => {
        const branch = await (currentTransaction() as ActiveTransaction).branchIn(shop.stock)
        Object.defineProperty(branch, 'poisonedBy', { value: new BranchEscapedError(branch.gid) })
      })
      expect(error).toMatchObject({ code: 'BRANCH_ESCAPED' })
    })

    test('a call whose report is not passed on aborts the transaction', async () => {
      const ended = order(({ ticket }) => shop.joins.run(ticket, () => note('service')))
      await expect(ended).rejects.toThrow('pass the report of joins.run() to report()')
      await expectEntries()
    })

    test.for([[''], ['nonsense'], [7], [['a', 'b']], [{}]])('the ticket %j is refused', async ([ticket]) => {
      const result = await shop.joins.run(ticket as never, () => expect.unreachable())
      expect(result).toMatchObject({ ok: false, error: { code: 'JOIN_BAD_HEADER' }, report: undefined })
    })

    test.for([[], ['select 1'], ['select 1', 'select 2'], ["insert into entries values ('caller')"]])(
      'a commit that needs no decision releases the locks of a failed optional call: %j',
      async (statements) => {
        const send: SendCall<void> = async ({ ticket }) => {
          await shop.joins.run(ticket, () => note('service'))
          throw new Error('the reply is lost')
        }
        const txid = await shop.concordat.transaction(async (tx) => {
          for (const sql of statements) await (await tx.enlist(shop.places.stock)).query(sql)
          await expect(tx.call(send, { optional: true })).rejects.toThrow('lost')
          return tx.txid
        })
        await shop.places.quiet()
        expect(await shop.places.entries()).not.toContain('service')
        expect(await shop.concordat.outcome(txid)).toBe('committed')
      },
    )

    test('so does a commit that the caller’s database refuses', async () => {
      await shop.places.stockPool.query('create table if not exists once (id int unique deferrable initially deferred)')
      const work = shop.concordat.transaction(async (tx) => {
        await shop.stock.query('insert into once values (1), (1)')
        const send: SendCall<void> = ({ ticket }) =>
          shop.joins.run(ticket, () => note('service')).then(() => Promise.reject('lost'))
        await expect(tx.call(send, { optional: true })).rejects.toBe('lost')
      })
      await expect(work).rejects.toMatchObject({ reason: 'votedAbort' })
      await expectEntries()
    })

    test('an optional call that throws does not commit, although its service has joined', async () => {
      await shop.concordat.transaction(async (tx) => {
        await note('caller')
        const send: SendCall<void> = async ({ ticket, report }) => {
          report((await shop.joins.run(ticket, () => note('service'))).report)
          throw new Error('the reply is malformed')
        }
        await expect(tx.call(send, { optional: true })).rejects.toThrow('malformed')
      })
      await expectEntries('caller')
    })
  })
})
