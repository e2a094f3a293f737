// @module-tag slow
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { MemoryDisk } from '../../lab/fakes/memory-disk.ts'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { has } from '../../lab/support/base/tags.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { type BranchId, makeTxid, parseClusterId } from '../../src/base/index.ts'
import { type CallOptions, Concordat, service, Tenants, type Transaction } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Joining, JoinResult } from '../../src/participant/joining/index.ts'
import { participant } from '../../src/participant/service/index.ts'
import {
  type CallTicket,
  formatCallTicket,
  parseCallReport,
  REPORT_HEADER,
  readCallTicket,
} from '../../src/protocol/index.ts'
import { pause, until } from '../support/waiting.support.ts'
import { type Deciding, fleetFor, joiningOf, LoneCoordinator, Places, serve, withMariadb } from './joining.support.ts'

let places: Places
let fleet: LoneCoordinator
let concordat: Concordat

beforeAll(async () => {
  places = await Places.start(withMariadb)
  fleet = await LoneCoordinator.start(places)
})
afterAll(async () => {
  await fleet.stop()
  await places.close()
})

beforeEach(async () => {
  await places.clear()
  concordat = new Concordat({ coordinators: fleet.addresses, secret: SECRET, timeoutMs: 20_000, closeTimeoutMs: 500 })
  onTestFinished(() => concordat.close())
})

/** Writes one entry into PostgreSQL, in the transaction of a call. */
async function note(tx: Transaction | undefined, what: string): Promise<void> {
  if (tx === undefined) throw new Error('the call is part of no transaction')
  const db = await tx.enlist(places.stock)
  await db.query('insert into entries values ($1)', [what])
}

/** A service that notes the body of each call; `after` may do more. */
async function noting(
  after: (tx: Transaction, what: string, request: IncomingMessage) => unknown = () => {},
  deciding: Deciding = fleet,
): Promise<{ url: string; joins: Joining }> {
  const joins = await joiningOf(deciding, { resources: has('mariadb') ? [places.stock, places.mail] : [places.stock] })
  const url = await serve(
    joins.node(async (request, response) => {
      const what = await text(request)
      const tx = joins.transaction(request)
      try {
        await note(tx, what)
        const status = await after(tx!, what, request)
        response.writeHead(typeof status === 'number' ? status : 200).end(what)
      } catch (error) {
        response.writeHead(500).end(String(error))
      }
    }),
  )
  return { url, joins }
}

/** For a call to a database in which an earlier one has written. */
const INDEPENDENT = { independent: true }

function post(tx: Transaction, url: string, body: string, options?: CallOptions): Promise<Response> {
  return tx.fetch(url, { method: 'POST', body }, options)
}

async function failure(work: Promise<unknown>): Promise<Record<string, unknown>> {
  const error: unknown = await work.then(
    () => expect.unreachable('it should have failed'),
    (thrown: unknown) => thrown,
  )
  return error as Record<string, unknown>
}

test('P1: caller, called service and the service that this one calls commit together, promptly', {
  tags: ['mariadb'],
}, async () => {
  // Its resolver's grace period never ends, so only the decision can end the branches.
  const passive = await LoneCoordinator.start(places, { cluster: 'passive', graceMs: NEVER_MS })
  onTestFinished(() => passive.stop())
  await using caller = new Concordat({ coordinators: passive.addresses, secret: SECRET })
  const last = await noting(async (tx) => {
    const mail = await tx.enlist(places.mail)
    await mail.query('insert into entries values (?)', ['mailed'])
  }, passive)
  const middle = await noting((tx) => post(tx, last.url, 'last'), passive)
  await caller.transaction(async (tx) => {
    await note(tx, 'caller')
    expect((await post(tx, middle.url, 'middle')).ok).toBe(true)
    // The calls have prepared, and hold no session.
    expect([(await places.prepared()).length, await places.inTransaction()]).toEqual([3, 1])
  })
  const all = ['caller', 'last', 'mailed', 'middle']
  await until('they have committed', async () => (await places.entries()).length === all.length)
  expect(await places.entries()).toEqual(all)
  await until('nothing is open there', () => middle.joins.openCount + last.joins.openCount === 0)
  await until('every branch has acknowledged', () => passive.decided === 0)
})

test('P1: a caller that throws takes all of it back, promptly', async () => {
  const last = await noting()
  const middle = await noting((tx) => post(tx, last.url, 'last'))
  const error = await failure(
    concordat.transaction(async (tx) => {
      await note(tx, 'caller')
      await post(tx, middle.url, 'middle')
      throw new Error('no money')
    }),
  )
  expect(error.message).toBe('no money')
  await places.quiet()
  expect(await places.entries()).toEqual([])
})

describe('a called service that fails', () => {
  test('P1: one that answers 500 after it joined is rolled back, and so is the service that it called', async () => {
    const last = await noting()
    const middle = await noting(async (tx) => {
      await post(tx, last.url, 'last')
      throw new Error('broken')
    })
    const error = await failure(
      concordat.transaction(async (tx) => {
        await note(tx, 'caller')
        // The application overlooks it.
        expect((await post(tx, middle.url, 'middle')).status).toBe(500)
      }),
    )
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'callFailed' })
    await places.quiet()
    expect(await places.entries()).toEqual([])
  })

  test.each([
    ['a statement', (tx: Transaction) => note(tx, 'caller')],
    ['a call', (tx: Transaction) => tx.headers()],
  ])('%s after an ignored failure names that failure, and is retried like it', async (_, goOn) => {
    const { url } = await noting(() => 503)
    let attempts = 0
    const work = concordat.transaction({ attempts: 2 }, async (tx) => {
      await post(tx, url, `attempt ${++attempts}`)
      await goOn(tx).catch((error) => {
        // A loop around the statement would never end.
        expect(error.retryable).toBe(false)
        throw error
      })
    })
    await expect(work).rejects.toMatchObject({ code: 'TXN_ENDED', retryable: true, cause: { reason: 'callFailed' } })
    expect(attempts).toBe(2)
    await places.quiet()
  })

  test('P10: a success without a report is not retried, because the service may have committed by itself', async () => {
    let calls = 0
    const url = await serve((_, response) => response.end(String(++calls)))
    const work = concordat.transaction({ attempts: 2 }, (tx) => post(tx, url, 'plain'))
    await expect(work).rejects.toMatchObject({ reason: 'callFailed', retryable: false })
    expect(calls).toBe(1)
  })

  test('P10: nor is it retried if the callback then throws a retryable error', async () => {
    let calls = 0
    const url = await serve((_, response) => response.end(String(++calls)))
    const work = concordat.transaction({ attempts: 2 }, async (tx) => {
      await post(tx, url, 'plain')
      throw Object.assign(new Error('try again'), { retryable: true })
    })
    // The application's own retry loop must not repeat it either.
    await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false, cause: { message: 'try again' } })
    expect(calls).toBe(1)
  })

  test('P10: nor is it retried if the response arrives after the attempt has failed', async () => {
    let attempts = 0
    const work = concordat.transaction({ attempts: 2 }, async (tx) => {
      attempts += 1
      await tx.headers()
      tx.afterRollback(() => void expect(() => tx.joined({}, 200)).toThrow())
      throw Object.assign(new Error('try again'), { retryable: true })
    })
    await expect(work).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: false })
    expect(attempts).toBe(1)
  })

  test('an optional call that fails leaves nothing, and the rest commits', async () => {
    const refusing = await noting(() => 404)
    await concordat.transaction(async (tx) => {
      await note(tx, 'caller')
      const answer = await tx.fetch(refusing.url, { method: 'POST', body: 'refused' }, { optional: true })
      expect(answer.status).toBe(404)
    })
    await places.quiet()
    expect(await places.entries()).toEqual(['caller'])
  })

  test('P1: nor does it leave anything with a service that it called by name and that is not asked for a vote', async () => {
    const calls: string[] = []
    const said = (what: string) => () => void calls.push(what)
    const [prepare, commit, abort] = [said('prepare'), said('commit'), said('abort')]
    const who = { name: 'payments', coordinators: fleet.addresses, cluster: fleet.cluster, journal: '/journal' }
    const payments = await participant({ ...who, prepare, commit, abort }, { disk: new MemoryDisk() })
    onTestFinished(() => payments.close())
    const refusing = await noting(async (tx) => {
      const payment = await tx.enlist(service('payments'))
      await payments.work(payment.ticket(), said('work'))
      return 500
    })
    await concordat.transaction(async (tx) => {
      await note(tx, 'caller')
      // With one branch the coordinators would hear nothing of it.
      await note(tx, 'caller again')
      await tx.fetch(refusing.url, { method: 'POST', body: 'refused' }, { optional: true })
    })
    await until('it has found out', () => payments.open().length === 0)
    expect(calls).toEqual(['work', 'abort'])
  })

  test('a statement that failed spoils its call, though the handler answers 200', async () => {
    const careless = await noting(async (tx) => {
      const db = await tx.enlist(places.stock)
      await db.query('insert into nowhere values (1)').catch(() => {})
    })
    const error = await failure(concordat.transaction((tx) => post(tx, careless.url, 'careless')))
    expect(error).toMatchObject({ reason: 'callFailed' })
    expect(await places.entries()).toEqual([])
  })
})

test('P1: a service that is gone after its response still commits', async () => {
  const called = await noting()
  await concordat.transaction(async (tx) => {
    await note(tx, 'caller')
    await post(tx, called.url, 'called')
    await called.joins.close()
  })
  await until('every branch has ended', () => fleet.decided === 0)
  expect(await places.entries()).toEqual(['called', 'caller'])
})

test('a call to a database in which an earlier call has written is refused, and not retried', async () => {
  const bodies: string[] = []
  const { url } = await noting((_tx, what) => void bodies.push(what))
  const work = concordat.transaction({ attempts: 2 }, async (tx) => {
    for (const body of ['first', 'second']) await post(tx, url, body)
  })
  await expect(work).rejects.toMatchObject({ retryable: false, message: expect.stringContaining('JOIN_WRITTEN') })
  await places.quiet()
  expect([bodies, await places.entries()]).toEqual([['first'], []])
})

test('a call that waits for the locks of another call of its transaction fails at once, and says why', {
  tags: ['mariadb'],
}, async () => {
  await places.stockPool.query('insert into entries values ($1)', ['wanted'])
  await places.mailPool!.query('insert into entries values (?)', ['wanted'])
  const joins = await joiningOf(fleet, { resources: [places.stock, places.mail], lockTimeoutMs: NEVER_MS })
  const url = await serve(
    joins.node(async (request, response) => {
      const tx = joins.transaction(request)!
      const sql = "update entries set what = 'wanted' where what = 'wanted'"
      const taking: Promise<unknown> =
        (await text(request)) === 'stock'
          ? (await tx.enlist(places.stock)).query(sql)
          : (await tx.enlist(places.mail)).query(sql)
      const status = await taking.then(
        () => 200,
        () => 500,
      )
      response.writeHead(status).end()
    }),
  )
  for (const where of ['stock', 'mail']) {
    const error = await failure(
      concordat.transaction(async (tx) => {
        expect((await post(tx, url, where)).status).toBe(200)
        await post(tx, url, where, INDEPENDENT)
      }),
    )
    expect(error).toMatchObject({ reason: 'callFailed', retryable: false })
    expect(error.message).toContain(`waited in "${where}" for a lock that another call of the same transaction holds`)
    await places.quiet()
  }
})

describe('a call that was not reported', () => {
  test('P1, P7: is rolled back when its transaction commits without it', async () => {
    const called = await noting()
    await concordat.transaction(async (tx) => {
      await note(tx, 'caller')
      await note(tx, 'caller again')
      await post(tx, (await noting()).url, 'reported')
      // The answer gets lost: a client that never hands it in.
      const lost = await fetch(called.url, {
        method: 'POST',
        body: 'lost',
        headers: await tx.headers({ optional: true, ...INDEPENDENT }),
      })
      expect(lost.status).toBe(200)
      expect(await places.prepared()).toHaveLength(2)
    })
    await places.quiet()
    expect(await places.entries()).toEqual(['caller', 'caller again', 'reported'])
  })

  test('P1, P7: is rolled back when its transaction aborted because of it', async () => {
    const called = await noting()
    const error = await failure(
      concordat.transaction(async (tx) => {
        await fetch(called.url, { method: 'POST', body: 'lost', headers: await tx.headers() })
        await note(tx, 'caller')
      }),
    )
    expect(error).toMatchObject({ reason: 'callFailed' })
    await places.quiet()
    expect(await places.entries()).toEqual([])
  })

  test('P1: a statement that a called service sends after its answer is refused, and not part of the transaction', async () => {
    let late: () => Promise<unknown> = () => expect.unreachable('no service was called')
    const called = await noting((tx) => {
      late = () => note(tx, 'late')
    })
    const kept = await noting(async (tx) => {
      const db = await tx.enlist(places.stock)
      late = () => db.query('insert into entries values ($1)', ['late, too'])
    })
    await concordat.transaction(async (tx) => {
      await post(tx, called.url, 'called')
      expect(await failure(late())).toMatchObject({ code: 'TXN_ENDED' })
      await post(tx, kept.url, 'kept', INDEPENDENT)
      expect(await failure(late())).toMatchObject({ code: 'BRANCH_ENDED' })
    })
    await until('both calls have committed', async () => (await places.entries()).length === 2)
    expect(await places.entries()).toEqual(['called', 'kept'])
  })

  test.for(['another', 'the same'])('P1: a call that a proxy made twice counts once, at %s instance', async (where) => {
    const one = await noting()
    const other = where === 'another' ? await noting() : one
    const proxy = await serve(async (request, response) => {
      const body = await text(request)
      const headers = { 'concordat-tx': String(request.headers['concordat-tx']) }
      await fetch(one.url, { method: 'POST', body: `${body} lost`, headers })
      const answer = await fetch(other.url, { method: 'POST', body, headers })
      response.writeHead(answer.status, { [REPORT_HEADER]: answer.headers.get(REPORT_HEADER) ?? '' }).end()
    })
    await concordat.transaction(async (tx) => {
      await note(tx, 'caller')
      await post(tx, proxy, 'called')
      expect(await places.prepared()).toHaveLength(2)
    })
    await places.quiet()
    expect(await places.entries()).toEqual(['called', 'caller'])
  })

  test('P1: a call that is repeated after the commit takes no effect', async () => {
    const { url } = await noting()
    const headers = await concordat.transaction(async (tx) => {
      const headers = await tx.headers()
      tx.joined((await fetch(url, { method: 'POST', body: 'called', headers })).headers)
      return headers
    })
    await fetch(url, { method: 'POST', body: 'late', headers })
    await places.quiet()
    expect(await places.entries()).toEqual(['called'])
  })

  test('a caller that hangs up before the answer frees the called service at once', async () => {
    const caller = new AbortController()
    const called = await noting((tx) => {
      caller.abort()
      return new Promise((resolve) => tx.signal.addEventListener('abort', resolve))
    })
    const error = await failure(
      concordat.transaction((tx) => tx.fetch(called.url, { method: 'POST', body: 'slow', signal: caller.signal })),
    )
    expect(error.name).toBe('AbortError')
    await places.quiet()
    expect(await places.entries()).toEqual([])
  })
})

describe('deadlines', () => {
  test('the called service has what is left of the caller’s time, and no more', async () => {
    let leftMs = 0
    const called = await noting((_tx, _what, request) => {
      const header = String(request.headers['concordat-tx']).replace('spent;', '')
      leftMs = (readCallTicket(header, [SECRET]) as CallTicket).timeoutMs
    })
    await concordat.transaction({ timeoutMs: NEVER_MS }, async (tx) => {
      await pause(100)
      await post(tx, called.url, 'late')
    })
    expect(leftMs).toBeGreaterThan(0)
    expect(leftMs).toBeLessThan(NEVER_MS - 90)
    await places.quiet()
  })

  test('a call that outlasts the caller’s deadline is rolled back', async () => {
    const called = await noting((tx) => new Promise((resolve) => tx.signal.addEventListener('abort', resolve)))
    // Connects to the coordinator before the short deadline starts.
    await concordat.outcome(newTxid())
    const error = await failure(concordat.transaction({ timeoutMs: 1_000 }, (tx) => post(tx, called.url, 'slow')))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', reason: 'deadline' })
    await places.quiet()
    expect(await places.entries()).toEqual([])
  })

  test('P7: a caller that says nothing any more holds no session, and its locks only until the resolver acts', async () => {
    const { url } = await noting()
    // No coordinator ever hears of this transaction.
    const answer = await fetch(url, { method: 'POST', body: 'left', headers: { 'concordat-tx': newTicket() } })
    expect(parseCallReport(answer.headers.get(REPORT_HEADER) ?? '')).toMatchObject({ state: 'joined' })
    expect(await places.inTransaction()).toBe(0)
    await places.quiet()
    expect(await places.entries()).toEqual([])
  })
})

test('a header that is wrong, foreign or late is refused with a code, and the handler does not run', async () => {
  let runs = 0
  const mayRespond = Promise.withResolvers<void>()
  const joins = await joiningOf(fleet, { resources: [places.stock], openMax: 1 })
  const url = await serve(
    joins.node(async (request, response) => {
      runs += 1
      const tx = joins.transaction(request)
      if (tx !== undefined) await mayRespond.promise
      response.end(tx === undefined ? 'plain' : 'joined')
    }),
  )
  const told = async (header: string): Promise<string> => {
    const answer = await fetch(url, { headers: { 'concordat-tx': header } })
    const report = parseCallReport(answer.headers.get(REPORT_HEADER) ?? '')
    return `${answer.status} ${((await answer.json()) as { code: string }).code} ${report?.state ?? 'unreported'}`
  }
  for (const header of [
    '',
    'x',
    newTicket().replace('j2', 'j3'),
    `${newTicket()}, ${newTicket()}`,
    'x'.repeat(8_000),
  ]) {
    expect(await told(header)).toBe('400 JOIN_BAD_HEADER unreported')
  }
  expect(await told(newTicket({}, 'the secret of others'))).toBe('401 JOIN_UNAUTHORIZED permanent')
  expect(await told(newTicket({ cluster: parseClusterId('other') }))).toBe('409 JOIN_WRONG_CLUSTER permanent')
  for (const late of [{ timeoutMs: 0 }, { expiresMs: Date.now() - 1 }])
    expect(await told(newTicket(late))).toBe('409 JOIN_OVER transient')
  expect(runs).toBe(0)
  expect(await (await fetch(url)).text()).toBe('plain')
  const open = fetch(url, { headers: { 'concordat-tx': newTicket() } })
  await until('the call runs', () => runs === 2)
  expect(await told(newTicket())).toBe('503 JOIN_BUSY transient')
  mayRespond.resolve()
  expect(await (await open).text()).toBe('joined')
  const closing = joins.close()
  expect(await told(newTicket())).toBe('503 JOIN_BUSY transient')
  await closing
  expect(runs).toBe(2)
})

test('more than a transaction’s 64 branches are refused where they are asked for', async () => {
  const joins = await joiningOf(fleet, { resources: [places.stock] })
  const said: string[] = []
  const url = await serve(
    joins.node(async (request, response) => {
      const tx = joins.transaction(request)!
      await tx.enlist(places.stock)
      const error = await failure(tx.headers())
      said.push(String(error.code))
      response.end()
    }),
  )
  const error = await failure(concordat.transaction((tx) => tx.fetch(url, {}, { branches: 1 })))
  expect(said).toEqual(['TXN_TOO_MANY_BRANCHES'])
  expect(error).toMatchObject({ reason: 'callFailed' })
})

test('P6: a coordinator’s crash between the calls and the commit changes nothing', async () => {
  const three = await fleetFor(places)
  const called = await noting(undefined, three)
  await using own = new Concordat({ coordinators: three.addresses, secret: SECRET, timeoutMs: 20_000 })
  await own.transaction(async (tx) => {
    await note(tx, 'caller')
    await post(tx, called.url, 'called')
    await three.kill((await three.leader()).node)
  })
  await until('it is committed', async () => (await places.entries()).length === 2)
  await until('nothing is open there', () => called.joins.openCount === 0)
})

function newTxid() {
  return makeTxid(Date.now(), crypto.getRandomValues(new Uint8Array(10)))
}

function newTicket(change: Partial<CallTicket> = {}, secret = SECRET): string {
  const call = { cluster: parseClusterId(fleet.cluster), txid: newTxid(), call: 0, numbers: [0 as BranchId] }
  const times = { timeoutMs: 60_000, expiresMs: Date.now() + 60_000 }
  return formatCallTicket({ ...call, ...times, recovery: undefined, written: [], ...change }, secret)
}

test.each(['acme', 'stock'])(
  'a joined call that writes to the tenant %s fails, and nothing commits',
  async (tenant) => {
    const open = (name: string) => postgres(new pg.Pool({ connectionString: places.stockUrl, max: 1 }), { name })
    const tenants = new Tenants({ open, connectionsMax: 2 })
    onTestFinished(() => tenants.close())
    // The coordinators would take the branch of a tenant `stock` for one in this resource.
    const joins = await joiningOf(fleet, { resources: [places.stock] })
    const write = () => tenants.use(tenant, (database) => database.query("insert into entries values ('tenant')"))
    const errors: unknown[] = []
    const calling = concordat.transaction((tx) =>
      tx.call(async ({ ticket, report }) => {
        const result = await joins.run(ticket, write)
        report(result.report)
        if (!result.ok) errors.push(result.error)
      }),
    )
    await expect(calling).rejects.toMatchObject({ code: 'TXN_ABORTED' })
    expect(String(errors)).toContain(`"${tenant}" is a tenant`)
    await places.quiet()
    expect(await places.entries()).toEqual([])
  },
)

test('successive calls to one process reuse the branch numbers that earlier calls did not need', async () => {
  const { url } = await noting()
  const bodies = Array.from({ length: 9 }, (_, index) => `call ${index}`)
  await concordat.transaction(async (tx) => {
    for (const body of bodies) expect(await (await post(tx, url, body, INDEPENDENT)).text()).toBe(body)
  })
  await until('all calls have committed', async () => (await places.entries()).length === bodies.length)
})

describe('successive calls to replicas behind one address', () => {
  /** From the ninth call on, each gets numbers that an earlier one left unused. */
  const bodies = Array.from({ length: 18 }, (_, index) => `call ${index}`)
  const replicas = (count: number): Promise<Joining[]> =>
    Promise.all(Array.from({ length: count }, () => joiningOf(fleet, { resources: [places.stock] })))
  const call = (tx: Transaction, send: (ticket: string) => Promise<JoinResult<unknown>>): Promise<void> =>
    tx.call(async ({ ticket, report }) => {
      const result = await send(ticket)
      report(result.report)
      if (!result.ok) throw result.error
    }, INDEPENDENT)
  const expectCommitted = async (expected: readonly string[]): Promise<void> => {
    await places.quiet()
    expect(await places.entries()).toEqual(expected.toSorted())
  }

  test('all commit if the replicas take turns', async () => {
    const all = await replicas(3)
    await concordat.transaction(async (tx) => {
      for (const [at, body] of bodies.entries())
        await call(tx, (ticket) => all[at % all.length]!.run(ticket, (joined) => note(joined, body)))
    })
    await expectCommitted(bodies)
  })

  test('all commit if a balancer repeats each failed call at another replica', async () => {
    const all = await replicas(2)
    await concordat.transaction(async (tx) => {
      for (const [at, body] of bodies.entries()) {
        await call(tx, async (ticket) => {
          const failed = await all[at % 2]!.run(ticket, () => Promise.reject(new Error('overloaded')))
          expect(failed.error).toMatchObject({ message: 'overloaded' })
          return all[(at + 1) % 2]!.run(ticket, (joined) => note(joined, body))
        })
      }
    })
    await expectCommitted(bodies)
  })

  test('of two executions in one replica, only the reported one commits', async () => {
    const [only] = await replicas(1)
    await concordat.transaction((tx) =>
      call(tx, async (ticket) => {
        const first = await only!.run(ticket, (joined) => note(joined, 'first'))
        const second = await only!.run(ticket, (joined) => note(joined, 'second'))
        expect(second.ok).toBe(true)
        return first
      }),
    )
    await expectCommitted(['first'])
  })

  test('a service that needs no branch accepts the equal tickets that the replicas send it', async () => {
    const [last, ...middle] = await replicas(3)
    const passOn = (joined: Transaction | undefined) => call(joined!, (ticket) => last!.run(ticket, () => {}))
    await concordat.transaction(async (tx) => {
      await note(tx, 'caller')
      for (const at of bodies.keys()) await call(tx, (ticket) => middle[at % middle.length]!.run(ticket, passOn))
    })
    await expectCommitted(['caller'])
  })
})
