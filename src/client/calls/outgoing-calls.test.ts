import { getEventListeners } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { beforeEach, describe, expect, test } from 'vitest'
import { MemoryResource } from '../../../lab/support/client/memory-resource.ts'
import { ScriptedCoordinators } from '../../../lab/support/client/scripted-coordinators.ts'
import { SECRET } from '../../../lab/support/joined-call.ts'
import { type BranchId, executionIn, systemClock } from '../../base/index.ts'
import { REPORT_HEADER } from '../../protocol/call-report.ts'
import {
  type CallState,
  executionName,
  formatCallReport,
  type ReadTicket,
  type ReportedBranch,
  readCallTicket,
} from '../../protocol/index.ts'
import { Concordat } from '../concordat.ts'
import { InvalidOptionsError, TooManyBranchesError, TransactionAbortedError, TransactionEndedError } from '../errors.ts'
import type { Transaction } from '../transaction.ts'

// What a caller does with answers, told by a server that says exactly what the test wants. The whole is in test/joining.

const execution = (slot: number): BranchId => executionIn(slot as BranchId, 0.5)
const preparedIn = (slot: number): ReportedBranch => ({ branch: execution(slot), kind: 'rows', participant: 'stock' })
const parseCallTicket = (header: string) => readCallTicket(header, [SECRET]) as ReadTicket
const STOCK = expect.stringMatching(/^joined\.x\d+\.stock$/)

let coordinators: ScriptedCoordinators
let concordat: Concordat
let url: string
/** Headers that came, one for each call. */
let tickets: string[]
let answer: (request: IncomingMessage, response: ServerResponse) => void

beforeEach(async () => {
  coordinators = new ScriptedCoordinators()
  concordat = Concordat.over(coordinators, { secret: SECRET, closeTimeoutMs: 500 })
  tickets = []
  answer = (request, response) => report(request, response)
  const server = createServer((request, response) => {
    tickets.push(String(request.headers['concordat-tx']))
    answer(request, response)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  return async () => {
    await concordat.close()
    server.closeAllConnections()
    server.close()
  }
})

interface Said {
  readonly status?: number
  readonly state?: CallState
  readonly call?: number
  /** How many of its numbers the service used. */
  readonly used?: number
  readonly branches?: readonly ReportedBranch[]
  readonly txid?: string
}

function report(request: IncomingMessage, response: ServerResponse, said: Said = {}): void {
  const ticket = parseCallTicket(String(request.headers['concordat-tx']))
  const { status = 200, state = 'joined', call = ticket.call, used = 1, txid = ticket.txid } = said
  const own = ticket.numbers.slice(0, used).map(preparedIn)
  const { branches = own } = said
  const value = formatCallReport({ txid: txid as typeof ticket.txid, call, state, service: 'stock', branches })
  response.writeHead(status, { [REPORT_HEADER]: value }).end('{}')
}

async function failure(work: Promise<unknown>): Promise<TransactionAbortedError> {
  const error: unknown = await work.then(
    () => expect.unreachable('it should have failed'),
    (thrown: unknown) => thrown,
  )
  return error as TransactionAbortedError
}

/** A transaction whose callback goes on whatever its call did. */
function careless(call: (tx: Transaction) => Promise<unknown>): Promise<unknown> {
  return concordat.transaction({ timeoutMs: 3_000 }, (tx) => call(tx).catch(() => undefined))
}

/** Weak references let go of their targets only in a later turn. */
async function collectGarbage(): Promise<void> {
  setFlagsFromString('--expose-gc')
  for (let round = 0; round < 3; round++) {
    await pause(10)
    runInNewContext('gc')()
  }
}

describe('a signal that the application passes to all its calls', () => {
  test('keeps no entry for each call', async () => {
    const { signal } = new AbortController()
    for (let i = 0; i < 20; i++) await concordat.transaction(async (tx) => (await tx.fetch(url, { signal })).text())
    await collectGarbage()
    const sizes = Reflect.ownKeys(signal).map((key) => Reflect.get(signal, key)?.size ?? 0)
    expect(Math.max(...sizes)).toBeLessThanOrEqual(1)
  })

  test('has no listener left when the calls are over', async () => {
    const { signal } = new AbortController()
    await concordat.transaction(async (tx) => void (await (await tx.fetch(url, { signal })).text()))
    await expect.poll(() => collectGarbage().then(() => getEventListeners(signal, 'abort'))).toEqual([])
  })

  test('still ends the reading of an answer after the transaction', async () => {
    answer = (request, response) => {
      response.end = () => {
        response.write('{')
        return response
      }
      report(request, response)
    }
    const stop = new AbortController()
    const reader = await concordat.transaction(async (tx) =>
      (await tx.fetch(url, { signal: stop.signal })).body!.getReader(),
    )
    await reader.read()
    await collectGarbage()
    stop.abort(new Error('shutting down'))
    await expect(reader.read()).rejects.toThrow('shutting down')
  })

  test('is not fired when the misleading answer to an optional call is discarded', async () => {
    answer = (request, response) => report(request, response, { state: 'failed', used: 0 })
    const { signal } = new AbortController()
    const { status } = await concordat.transaction((tx) => tx.fetch(url, { signal }, { optional: true }))
    expect([status, signal.aborted]).toEqual([502, false])
  })

  test('ends a call that waits for its answer, and refuses the next one', async () => {
    const stop = new AbortController()
    answer = () => void collectGarbage().then(() => stop.abort(new Error('shutting down')))
    for (let call = 0; call < 2; call++) {
      const calling = concordat.transaction((tx) => tx.fetch(url, { signal: stop.signal }))
      await expect(calling).rejects.toThrow('shutting down')
    }
    expect(tickets).toHaveLength(1)
  })
})

describe('tx.fetch', () => {
  test('the commit covers what the called service reports, beside the own branch', async () => {
    const flights = new MemoryResource('flights')
    const status = await concordat.transaction(async (tx) => {
      await tx.enlist(flights)
      return (await tx.fetch(url, { method: 'POST', headers: { 'x-own': '1' }, body: '{}' })).status
    })
    expect(status).toBe(200)
    const { txid, call, cluster, timeoutMs } = parseCallTicket(tickets[0] ?? '')
    expect({ call, cluster }).toEqual({ call: 0, cluster: 'scripted' })
    expect(timeoutMs).toBeGreaterThan(29_000)
    expect(coordinators.commits).toMatchObject([{ txid }])
    expect(coordinators.commits[0]?.branches).toMatchObject([
      { branch: 0, kind: 'local', participant: 'flights', vote: 'commit' },
      { branch: 56, kind: 'service', participant: executionName(execution(56), 'stock'), vote: undefined },
    ])
  })

  test('calls at the same time get numbers of their own, and what they do not use comes back', async () => {
    await concordat.transaction(async (tx) => {
      await Promise.all([tx.fetch(url), tx.fetch(url), tx.fetch(url)])
      for (let i = 0; i < 50; i++) await tx.fetch(url)
    })
    const numbers = coordinators.commits[0]?.branches.map(({ branch }) => branch) ?? []
    expect([numbers.length, new Set(numbers).size]).toEqual([53, 53])
    const first = tickets.slice(0, 3).flatMap((ticket) => parseCallTicket(ticket).numbers)
    expect(new Set(first).size).toBe(first.length)
  })

  test('the 65th branch is refused before anything is sent, and nothing commits', async () => {
    const error = await failure(
      concordat.transaction(async (tx) => {
        for (let i = 0; i < 65; i++) await tx.fetch(url, {}, { branches: 1 })
      }),
    )
    expect(error).toBeInstanceOf(TooManyBranchesError)
    expect(tickets).toHaveLength(64)
    expect(coordinators.commits).toEqual([])
  })

  test('P7: an abort is reported even if no call named a branch, because a lost response may have left one prepared', async () => {
    answer = (_request, response) => response.writeHead(504).end()
    await failure(concordat.transaction((tx) => tx.fetch(url, {}, { optional: true }).then(() => tx.abort())))
    await concordat.close()
    expect(coordinators.aborts).toHaveLength(1)
  })

  const UNKNOWN: readonly [what: string, arrange: () => void, isRetryable?: false][] = [
    [
      'an answer without a report',
      () => {
        answer = (_request, response) => response.end('hello')
      },
      false,
    ],
    [
      'a gateway’s 502',
      () => {
        answer = (_request, response) => response.writeHead(502).end()
      },
    ],
    [
      'a connection that breaks',
      () => {
        answer = (request) => request.socket.destroy()
      },
    ],
    [
      'a report of another transaction (a cache)',
      () => {
        const txid = '01977420-dc00-7303-8303-030303030303'
        answer = (request, response) => report(request, response, { txid })
      },
      false,
    ],
    [
      'a report of another call',
      () => {
        answer = (request, response) => report(request, response, { call: 9 })
      },
      false,
    ],
    [
      'numbers that the call was not given',
      () => {
        const branches = [preparedIn(0)]
        answer = (request, response) => report(request, response, { branches })
      },
    ],
    [
      'one number twice',
      () => {
        const branches = [63, 63].map(preparedIn)
        answer = (request, response) => report(request, response, { branches })
      },
    ],
    [
      'a call that failed after a call below it had prepared',
      () => {
        answer = (request, response) => report(request, response, { status: 500, state: 'failed' })
      },
    ],
  ]

  test.each(UNKNOWN)(
    'P1: %s aborts the transaction, even if the callback goes on',
    async (_what, arrange, isRetryable = undefined) => {
      arrange()
      const flights = new MemoryResource('flights')
      const error = await failure(
        careless(async (tx) => {
          await tx.enlist(flights)
          await tx.fetch(url)
        }),
      )
      expect(error).toBeInstanceOf(TransactionAbortedError)
      expect(error).toMatchObject({ reason: 'callFailed', retryable: isRetryable ?? true })
      expect(coordinators.commits).toEqual([])
      expect(flights.branches[0]?.log).toEqual(['abort'])
      // The coordinators then roll back what a service has prepared without a report.
      await concordat.close()
      expect(coordinators.aborts).toMatchObject([{ txid: error.txid }])
    },
  )

  test.each(UNKNOWN)('an optional call goes without: %s', async (_what, arrange) => {
    arrange()
    const flights = new MemoryResource('flights')
    await careless(async (tx) => {
      await tx.enlist(flights)
      await tx.enlist(new MemoryResource('hotels'))
      await tx.fetch(url, {}, { optional: true })
    })
    expect(coordinators.commits[0]?.branches.map(({ participant }) => participant)).toEqual(['flights', 'hotels'])
  })

  test('a call that fails when the time is over is reported as the deadline, whichever side noticed it first', async () => {
    const lazy = { ...systemClock, every: () => systemClock.after(60_000, () => {}) }
    const sleepy = Concordat.over(coordinators, { secret: SECRET, closeTimeoutMs: 10 }, { clock: lazy })
    answer = (request, response) => void setTimeout(() => report(request, response, { state: 'failed' }), 100)
    const error = await failure(sleepy.transaction({ timeoutMs: 50 }, (tx) => tx.fetch(url)))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'deadline' })
  })

  test('what a failed call says of others is told to the coordinators with the abort', async () => {
    answer = (request, response) => report(request, response, { status: 409, state: 'failed', used: 2 })
    const error = await failure(careless((tx) => tx.fetch(url)))
    expect(error).toMatchObject({ reason: 'callFailed', retryable: false })
    await concordat.close()
    expect(coordinators.aborts[0]?.branches).toMatchObject([{ participant: STOCK }, { participant: STOCK }])
  })

  test.for([
    ['transient', 'callFailed', true],
    ['permanent', 'callFailed', false],
    ['transientVote', 'unreachable', true],
    ['permanentVote', 'votedAbort', false],
  ] as const)(
    'a call that its service has stopped throws, whatever its status: %s',
    async ([state, reason, retryable]) => {
      answer = (request, response) => report(request, response, { state, used: 0 })
      const work = concordat.transaction((tx) => tx.fetch(url).then(() => expect.unreachable()))
      expect(await failure(work)).toMatchObject({ reason, retryable, participant: 'stock' })
    },
  )

  test('a call that is not awaited aborts', async () => {
    answer = () => {}
    const error = await failure(concordat.transaction((tx) => void tx.fetch(url)))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'notAwaited' })
    expect(coordinators.commits).toEqual([])
  })

  test('a redirect is not followed: the header goes to no other server', async () => {
    answer = (request, response) => {
      response.setHeader('location', `${url}elsewhere`)
      report(request, response, { status: 307 })
    }
    const status = await concordat.transaction(async (tx) => (await tx.fetch(url)).status)
    expect(status).toBe(307)
    expect(tickets).toHaveLength(1)
    const error = await failure(concordat.transaction((tx) => tx.fetch(url, { redirect: 'follow' })))
    expect(error).toBeInstanceOf(InvalidOptionsError)
    expect(tickets).toHaveLength(1)
  })

  test('the transaction’s end ends the call', async () => {
    answer = () => {}
    const error = await failure(concordat.transaction({ timeoutMs: 200 }, (tx) => tx.fetch(url)))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'deadline' })
  })

  test('after the callback nothing is sent', async () => {
    const tx = await concordat.transaction((given) => given)
    await expect(tx.fetch(url)).rejects.toBeInstanceOf(TransactionEndedError)
    await expect(tx.headers()).rejects.toBeInstanceOf(TransactionEndedError)
    expect(tickets).toEqual([])
  })
})

describe('tx.headers and tx.joined, for other clients', () => {
  /** What axios and node:http give: an object, here with the names in lower case. */
  async function call(tx: Transaction): Promise<Record<string, string>> {
    const response = await fetch(url, { headers: await tx.headers({ branches: 2 }) })
    return Object.fromEntries(response.headers)
  }

  test('an answer’s headers bring its branches in, whatever their shape', async () => {
    await concordat.transaction(async (tx) => {
      tx.joined(await call(tx))
      tx.joined(new Headers(await call(tx)))
      const plain = await call(tx)
      tx.joined({ ...plain, [REPORT_HEADER]: [plain[REPORT_HEADER] ?? ''] })
    })
    expect(coordinators.commits[0]?.branches).toHaveLength(3)
  })

  test('P1: headers that were taken, and of which no answer was handed in, abort the transaction', async () => {
    const error = await failure(concordat.transaction(async (tx) => void (await call(tx))))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'callFailed' })
    expect(coordinators.commits).toEqual([])
  })

  test('the same answer twice, and an answer without a report, are refused', async () => {
    const twice = await failure(
      concordat.transaction(async (tx) => {
        const headers = await call(tx)
        tx.joined(headers)
        tx.joined(headers)
      }),
    )
    expect(twice).toMatchObject({ reason: 'callFailed' })
    const none = await failure(careless(async (tx) => tx.joined({ ...(await call(tx)), [REPORT_HEADER]: undefined })))
    expect(none).toMatchObject({ reason: 'callFailed' })
    expect(coordinators.commits).toEqual([])
  })

  test('an optional call may stay without an answer', async () => {
    await concordat.transaction(async (tx) => {
      await tx.enlist(new MemoryResource('flights'))
      await tx.headers({ optional: true })
    })
  })

  test('options are checked', async () => {
    for (const branches of [0, 65, 1.5]) {
      const error = await failure(concordat.transaction((tx) => tx.headers({ branches })))
      expect(error).toBeInstanceOf(InvalidOptionsError)
    }
  })
})
