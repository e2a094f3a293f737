// Runs random chains of Bluebird at once, inside and outside of transactions. Prints the steps that ran in another caller's transaction.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { Concordat, currentTransaction } from '../../src/client/index.ts'

const [setup, seed, name = 'bluebird'] = process.argv.slice(2)
const data = mkdtempSync(join(tmpdir(), 'concordat-bluebird-'))
const concordat = await Concordat.embedded({ data, strict: true })
if (setup === 'after') await concordat.transaction(() => {})
let { default: Bluebird } = await import(name)
if (setup === 'asyncHooks') Bluebird.config({ asyncHooks: true })
if (setup === 'synchronous') Bluebird.setScheduler((drain) => drain())
const ROUNDS = 100
/** Each round is the first use of its copy. */
const copies = Array.from({ length: setup === 'copies' ? ROUNDS : 0 }, () => Bluebird.getNewLibraryCopy())

/** Several callers wait for it, as for a cache that is being filled. */
let shared
/** As from envalid, it throws for unknown properties. */
const closedObject = new Proxy({}, { get: (_, key) => assert.equal(key, 'then') })
const fail = () => Bluebird.reject(new Error('planned'))

/** `query` checks the transaction, and returns an object that checks it again when it is sent, as Knex's queries do. */
const STEPS = {
  next: (chain, query) => chain.then(query),
  tap: (chain, query) => chain.tap(query),
  catch: (chain, query) => chain.then(fail).catch(query),
  filteredCatch: (chain, query) => chain.then(fail).catch(Error, query),
  finally: (chain, query) => chain.finally(query),
  delay: (chain, query) => chain.delay(1).then(query),
  bound: (chain, query) => chain.bind({}).then(query),
  spread: (chain, query) => chain.return([1, 2]).spread(query),
  map: (chain, query) => chain.return([1, shared, 3]).map(query, { concurrency: 2 }),
  mapToProxy: (chain, query) =>
    chain
      .return([1])
      .map(() => closedObject)
      .then(query),
  mapOfValues: (chain, query) => chain.then(() => Bluebird.map([1, 2], query)),
  filter: (chain, query) => chain.return([shared]).filter(query),
  each: (chain, query) => chain.return([1, shared]).each(query),
  reduce: (chain, query) => chain.return([1, shared]).reduce(query, 0),
  all: (chain, query) => chain.then(() => [query(), shared]).all(),
  props: (chain, query) => chain.then(() => ({ own: query(), shared })).props(),
  race: (chain, query) => Bluebird.race([chain.then(() => shared)]).then(query),
  join: (chain, query) => Bluebird.join(chain, shared, query),
  joinOfValues: (chain, query) => chain.then(() => Bluebird.join(1, 2, query)),
  shared: (chain, query) => chain.then(() => shared.then(query)),
  using: (chain, query) => Bluebird.using(chain.return().disposer(query), Bluebird.resolve().disposer(query), query),
  asCallback: (chain, query) => Bluebird.fromCallback((done) => chain.asCallback(() => query().then(done))),
  sharedAsCallback: (chain, query) =>
    chain.then(() => Bluebird.fromCallback((done) => shared.asCallback(() => query().then(done)))),
  coroutine: (chain, query) =>
    Bluebird.coroutine(function* () {
      for (const promise of [chain, shared, Bluebird.resolve()]) {
        yield promise
        yield query()
      }
    })(),
}

// It fails with a synchronous scheduler, also without Concordat.
if (setup === 'synchronous') delete STEPS.using

/** Bluebird calls the callbacks of a timer without its queue. */
const STARTS = {
  settled: () => Bluebird.resolve(),
  pending: () => new Bluebird((resolve) => setImmediate(resolve)),
  timer: () => Bluebird.delay(1),
  shared: () => shared,
}

let checks = 0
const misplaced = new Set()

function run({ start, steps }) {
  const own = currentTransaction()
  const check = (name) => {
    checks += 1
    if (currentTransaction() !== own) misplaced.add(name)
  }
  const queryOf = (name) => () => {
    check(name)
    // biome-ignore lint/suspicious/noThenProperty: a lazy query is sent by its `then`
    return { then: (resolve) => setImmediate(resolve, check(`the query of ${name}`)) }
  }
  return steps.reduce((chain, name) => STEPS[name](chain, queryOf(name)), STARTS[start]())
}

// Code that has waited since before the first transaction must not join the one that wakes it.
const gate = {}
const opened = new Bluebird((resolve) => Object.assign(gate, { open: resolve }))
const checkOutside = (name) => currentTransaction() === undefined || misplaced.add(name)
const early = [
  opened.then(() => checkOutside('an early callback')),
  Bluebird.coroutine(function* () {
    yield opened
    checkOutside('an early coroutine')
  })(),
]
await concordat.transaction(() => {
  gate.open()
  return Promise.all(early)
})

const steps = fc.array(fc.constantFrom(...Object.keys(STEPS)), { minLength: 1, maxLength: 5 })
const start = fc.constantFrom(...Object.keys(STARTS))
/** No code outside a copy sees a coroutine subscribe before the copy's first use, so it continues where its promise is settled. */
const isVisible = (each) => setup !== 'copies' || each.start !== 'shared' || each.steps[0] !== 'coroutine'
const caller = fc.record({ start, steps, isInside: fc.boolean() }).filter(isVisible)
const callers = fc.array(caller, { minLength: 2, maxLength: 6 })
for (const round of await fc.sample(callers, { seed: Number(seed), numRuns: ROUNDS })) {
  Bluebird = copies.pop() ?? Bluebird
  shared = Bluebird.delay(1)
  await Promise.all(round.map((each) => (each.isInside ? concordat.transaction(() => run(each)) : run(each))))
}

// Bluebird reports all unhandled rejections from the timer of the first rejection.
const [innocent, guilty] = await Promise.allSettled([
  concordat.transaction(() => fail().catch(() => Bluebird.delay(50))),
  concordat.transaction(() => {
    fail()
    return Bluebird.delay(50)
  }),
])
if (innocent.status !== 'fulfilled' || guilty.status !== 'rejected') misplaced.add('an unhandled rejection')
await concordat.close()
rmSync(data, { recursive: true })
console.log(JSON.stringify({ checks, misplaced: [...misplaced] }))
