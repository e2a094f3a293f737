// Two transactions send their writes from callbacks of Bluebird, which runs both in one turn. Only the second commits.
import { rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { runInThisContext } from 'node:vm'
import type { Interpreter } from '../interpreter.ts'
import { expectWarning } from '../process-warnings.ts'
import type { Untyped } from '../stacks/client.ts'
import { PlannedError } from '../trace.ts'
import { fail, ignorePlanned, transact } from './libraries/calls.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

const load = createRequire(import.meta.url)
const Bluebird: Untyped = load('bluebird')

/** Its `shared` promise is the same for both transactions. */
type Chain = (write: () => PromiseLike<unknown>, shared: Untyped, library: Untyped) => Untyped

function through(chain: Chain, libraryFor: (interpreter: Interpreter) => Untyped = () => Bluebird): Perform {
  return async (interpreter) => {
    const { pool } = interpreter.app.databases[SIDE]
    const library = await libraryFor(interpreter)
    const shared = library.delay(1)
    const book = (end: () => void): Promise<void> =>
      transact(interpreter, (row) =>
        chain(() => pool.insert(row, 'query'), shared, library)
          .delay(1)
          .then(end),
      )
    return Promise.all([book(fail).catch(ignorePlanned), book(() => {})])
  }
}

const privateCopy = (): Untyped => Bluebird.getNewLibraryCopy()

async function loadedLate({ app }: Interpreter): Promise<Untyped> {
  await app.concordat.transaction(() => {})
  for (const path of Object.keys(load.cache)) if (/[\\/]bluebird[\\/]/.test(path)) delete load.cache[path]
  return load('bluebird')
}

/** The copy is bound by its first use. */
async function synchronous({ app }: Interpreter): Promise<Untyped> {
  const library = privateCopy()
  await app.concordat.transaction(() => library.resolve().then())
  library.setScheduler((drain: () => void) => drain())
  return library
}

/** The manifest installs this version under another name. */
const aliased = (): Untyped => load('bluebird-3.5')

async function useOldCopy(interpreter: Interpreter): Promise<void> {
  await interpreter.app.concordat.transaction(() => aliased().getNewLibraryCopy().resolve().then())
  await expectWarning(interpreter, /first callbacks of a private copy/)
}

/** Loads an unrelated module whose exports have a name in common with a module of Bluebird. They must stay unchanged. */
function namesake(source: string): Perform {
  const shapeOf = (exported: Untyped): unknown =>
    [exported, Object(exported.prototype)].map((each) => Reflect.ownKeys(each).map((key) => [key, typeof each[key]]))
  return async (interpreter) => {
    await interpreter.app.concordat.transaction(() => {})
    const file = join(process.cwd(), `${crypto.randomUUID()}.cjs`)
    writeFileSync(file, `module.exports = ${source}`)
    const isUnchanged = isDeepStrictEqual(shapeOf(load(file)), shapeOf(runInThisContext(`(${source})`)))
    rmSync(file)
    interpreter.expect(isUnchanged, 'wrong-answer', `the exports ${source} have changed`)
  }
}

/** As from envalid, the result throws for unknown properties. */
async function mapToProxy(interpreter: Interpreter): Promise<void> {
  const result = new Proxy({}, { get: (_, key) => (key === 'then' ? undefined : fail()) })
  const [end] = await Promise.allSettled([interpreter.app.concordat.transaction(() => Bluebird.map([1], () => result))])
  interpreter.expect(end.status === 'fulfilled', 'wrong-answer', 'map() has failed')
}

const afterShared: Chain = (write, shared) => shared.then(write)

const lazyAfterShared: Chain = (write, shared) =>
  // biome-ignore lint/suspicious/noThenProperty: a lazy query is sent by its `then`
  shared.then(() => ({ then: (resolve: () => void, reject: () => void) => write().then(resolve, reject) }))

const inCoroutine: Chain = (write, shared, library) =>
  library.coroutine(function* () {
    yield library.resolve()
    yield shared
    yield write()
  })()

const inFirstCoroutine: Chain = (write, _shared, library) =>
  library.coroutine(function* () {
    yield new library((resolve: () => void) => setImmediate(resolve))
    yield write()
  })()

const inSecondDisposer: Chain = (write, shared) =>
  Bluebird.using(
    Bluebird.resolve().disposer(() => shared),
    Bluebird.resolve().disposer(write),
    () => {},
  )

/** The first transaction handles its rejection, and the second does not. */
async function rejected(interpreter: Interpreter): Promise<void> {
  const { concordat } = interpreter.app
  const reject = (): Untyped => Bluebird.reject(new PlannedError())
  const forget = (): Untyped => {
    reject()
    return Bluebird.delay(20)
  }
  const ends = await Promise.allSettled([
    concordat.transaction(() => reject().catch(() => Bluebird.delay(20))),
    concordat.transaction(forget),
  ])
  const statuses = ends.map(({ status }) => status).join()
  interpreter.expect(statuses === 'fulfilled,rejected', 'wrong-answer', `the transactions were ${statuses}`)
}

export const BLUEBIRD = {
  rejected,
  callback: through(
    (write, shared) =>
      new Bluebird((resolve: () => void, reject: () => void) => shared.asCallback(() => write().then(resolve, reject))),
  ),
  resolved: through((write) => Bluebird.resolve().then(write)),
  mapped: through((write) => Bluebird.map([1], write)),
  proxy: mapToProxy,
  synchronous: through((write, _shared, library) => library.resolve().then(write), synchronous),
  disposer: through(inSecondDisposer),
  late: through(afterShared, loadedLate),
  alias: through(afterShared, aliased),
  copy: through(afterShared, privateCopy),
  'copy-lazy': through(lazyAfterShared, privateCopy),
  'copy-coroutine': through(inCoroutine, privateCopy),
  'copy-first-coroutine': through(inFirstCoroutine, privateCopy),
  'old-copy': useOldCopy,
  'library-namesake': namesake('{ hasLongStackTraces() {} }'),
  'queue-namesake': namesake('class { static firstLineError }'),
  'util-namesake': namesake('{ errorObj: {}, contextBind: 1 }'),
}
