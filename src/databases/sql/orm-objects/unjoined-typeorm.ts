// A DataSource that gets a wrapped pool through its option `driver` sends its statements to the branch. But without `typeorm()`, it takes
// the release of a savepoint for a commit, and keeps the entities of a failed attempt. So its hooks and its retries are refused.
import { ambientTransaction } from '../context/context.ts'
import { watchModules } from '../context/module-watch.ts'
import { refuse } from '../context/refuse.ts'
import { interceptMethods } from './intercept.ts'

/** Marks a wrapped pool, and a DataSource that `typeorm()` has got. Two copies of this package share it. */
export const PARTICIPANT = Symbol.for('concordat.participant.1')

/** These members are in TypeORM's public typings. */
export interface TypeOrmSource {
  /** The pool is `master` for PostgreSQL, and `pool` for MySQL. */
  readonly driver: { master?: object; pool?: object }
  readonly subscribers: readonly object[]
}

const ADVICE =
  'a DataSource of TypeORM uses a wrapped pool through its option "driver". Remove that option, and pass the DataSource to typeorm() of concordat/typeorm'
const EARLY_HOOK = `a hook would run before the outcome of the transaction is known, because ${ADVICE}`

const watched = new WeakSet<object>()
let isWatching = false
/** The attempts that have used such a DataSource. A method of typeorm-transactional does so before it runs. */
const unjoined = new WeakSet<object>()

/** For the subscribers of TypeORM or MikroORM. */
export function awaitsOutcome(subscribers: Iterable<object>): boolean {
  return [...subscribers].some((each) => 'afterTransactionCommit' in each || 'afterTransactionRollback' in each)
}

/** Nothing leads from a pool to its DataSource, so this watches the loaded modules. It does not see those of a bundle. */
export function guardTypeOrm(pool: object): void {
  Object.defineProperty(pool, PARTICIPANT, { value: true, configurable: true })
  if (!isWatching) watchModules(examine)
  isWatching = true
}

function examine(exported: unknown): void {
  const own = (name: string): unknown => Object.getOwnPropertyDescriptor(Object(exported), name)?.value
  const { prototype } = Object(own('DataSource'))
  if (prototype?.createQueryRunner) interceptOnce(prototype, 'createQueryRunner', checkSource)
  // typeorm-transactional calls this for each hook that the application registers.
  if (own('getHookInContext')) interceptOnce(exported as object, 'getHookInContext', checkHook)
}

function interceptOnce(owner: object, method: string, check: (self: never) => void): void {
  if (watched.has(owner)) return
  watched.add(owner)
  interceptMethods<never>(owner, [method], (self, call) => {
    if (ambientTransaction()?.transaction !== undefined) check(self)
    return call()
  })
}

function checkSource(source: TypeOrmSource): void {
  if (PARTICIPANT in source || !(PARTICIPANT in Object(source.driver.master ?? source.driver.pool))) return
  unjoined.add(ambientTransaction()!)
  if (awaitsOutcome(source.subscribers)) throw refuse(EARLY_HOOK)
  ambientTransaction()!.forbidRepeat(`the transaction cannot be retried, because ${ADVICE}`)
}

function checkHook(): void {
  if (unjoined.has(ambientTransaction()!)) throw refuse(EARLY_HOOK)
}
