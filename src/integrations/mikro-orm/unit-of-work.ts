import { isDeepStrictEqual } from 'node:util'
import {
  type AmbientTransaction,
  ambientTransaction,
  owningSavepoints,
  refuse,
  skipCacheWrites,
  undoOnFailure,
} from '../../databases/sql/index.ts'
import { changesOf, entitiesOf, queuedIn } from './changes.ts'
import { isRolledBack, isSeparate } from './connection.ts'
import { exemptLoads, FlushRequirement } from './flush-requirement.ts'
import {
  contextOf,
  type Entity,
  type ForkOptions,
  isInitialized,
  isNew,
  type Manager,
  observingUses,
} from './internals.ts'
import { detachAdded, hasStaleEntity, isRetryOf, pendingIn, STALE, stale, staleOnFailure } from './stale-entities.ts'

/**
 * An attempt's use of an `EntityManager`. A unit of work believes that what it has flushed is stored, and flushes the changes of all of
 * its users. Therefore:
 *
 * 1. An `EntityManager` serves one transaction at a time, and only that one may flush it.
 * 2. After a failed attempt it is unusable until it is cleared. Only the retry may go on with it, without the entities that the attempt
 *    added, and only if the others equal their rows.
 * 3. No flush may reach an entity that a failed attempt has loaded, changed or written.
 * 4. Code that outlives a failed attempt can't use it.
 * 5. A transaction can't use one that would flush in a separate transaction of MikroORM.
 * 6. A transaction does not commit while a change that it has made awaits a flush.
 */
interface Use {
  readonly tx: AmbientTransaction
  /** The nested transaction over all databases in which it began, if any. */
  readonly scope: object | undefined
  /** The nested transactions that have used it, other than `scope`. */
  readonly guests: WeakSet<object>
  readonly requirement: FlushRequirement
  /** Keeps the `EntityManager` alive for rule 6, because the application may drop one that it has forgotten to flush. */
  readonly pin: { em: Manager | undefined }
  /** Why the rollback of a nested transaction has made it unusable. */
  refusal?: Error
  /** See rule 2. */
  needsClear?: boolean
}

const uses = new WeakMap<Manager, Use>()
/** The name of each participant, by the configuration that its forks share. */
const names = new WeakMap<object, string>()
/** The number of running flushes outside of transactions. MikroORM would run a further one in their async context. */
const flushesOutside = new WeakMap<Manager, number>()
/** The forks that share a transaction of MikroORM, which does not flush them. */
const sharingForks = new WeakSet<Manager>()
/** The number of entities that each attempt has written. */
const writes = new WeakMap<AmbientTransaction, number>()

/** Beyond this number, a flush removes the pin until the next use, so that the forks of an import can be collected. */
const PINNED_WRITES_MAX = 500

const LEAVING = ['requires_new', 'not_supported', 'never']

const SHARED =
  'an EntityManager of MikroORM is shared between a transaction and other work, and would flush the changes of both; ' +
  'give each its own with em.fork()'
const AROUND =
  'an EntityManager of MikroORM is in a transaction that began outside of concordat.transaction(), so the two would not commit together; ' +
  'call concordat.transaction() first and begin the other transaction inside it'
const UNDONE =
  'a nested method was rolled back after it had changed or flushed an EntityManager of MikroORM that other code of the transaction uses too; ' +
  'call em.fork() in the method'
const LATE =
  'an EntityManager of MikroORM was used by code whose transaction has already failed, and a later flush would commit that work; ' +
  'await all work of the callback, or use a fork in outside()'

/** Protects the global `EntityManager` and its future forks, which MikroORM creates with the same constructor. */
export function protectManagers(root: Manager, name: string): void {
  names.set(root.config, name)
  skipCacheWrites(root.config.getResultCacheAdapter(), 'set')
  class EntityManager extends observingUses(root, claim) {
    override async flush(): Promise<void> {
      const em = contextOf(this, true)
      if (ambientTransaction() !== undefined) return flushing(em, () => super.flush())
      if (uses.get(em)?.tx.transaction !== undefined) throw refuse(SHARED)
      assertCleared(em)
      flushesOutside.set(em, (flushesOutside.get(em) ?? 0) + 1)
      try {
        await super.flush()
      } finally {
        flushesOutside.set(em, flushesOutside.get(em)! - 1)
      }
    }

    override clear(): void {
      const use = uses.get(contextOf(this, false))
      if (use !== undefined && ambientTransaction()?.hasFailed !== true) use.needsClear = false
      super.clear()
    }

    override fork(options?: ForkOptions): Manager {
      const parent = options?.disableContextResolution ? this : contextOf(this, false)
      const inherits = options?.clear === false && usesOwnEntities(parent)
      const use = inherits ? claim(parent) : undefined
      if (inherits) assertCleared(parent)
      const fork = super.fork(options)
      if (options?.keepTransactionContext) sharingForks.add(fork)
      // Its entities have been checked, and may have changes of this attempt.
      if (use !== undefined) beginUse(fork, use.tx)
      return fork
    }

    override rollback(): Promise<void> {
      requirementOf(contextOf(this, false))?.exemptAll()
      return super.rollback()
    }

    override upsert(...args: unknown[]): Promise<Entity> {
      return upserting(this, args[2], () => super.upsert(...args))
    }

    override upsertMany(...args: unknown[]): Promise<Entity[]> {
      return upserting(this, args[2], () => super.upsertMany(...args))
    }

    override async refresh(entity: Entity, options?: unknown): Promise<unknown> {
      const refresh = (): Promise<unknown> => super.refresh(entity, options)
      const result = await (requirementOf(contextOf(this, false))?.refreshing(entity, refresh) ?? refresh())
      stale.delete(entity)
      return result
    }

    override async transactional(work: unknown, options?: { readonly propagation?: string }): Promise<unknown> {
      const tx = ambientTransaction()
      const propagation = options?.propagation ?? ''
      if (tx !== undefined && LEAVING.includes(propagation))
        throw refuse(`the propagation ${propagation} of MikroORM would leave the transaction; use outside()`, tx)
      const call = (callback = work): Promise<unknown> => super.transactional(callback, options)
      const isInner = tx !== undefined && contextOf(this, false).getTransactionContext() !== undefined
      const transact = isInner ? () => owningSavepoints((own) => call(own(work as () => unknown))) : () => call()
      // The fork starts with this one's entities, and hands its own back.
      return claimContext(this)?.requirement.exempting(transact) ?? transact()
    }
  }
  Object.setPrototypeOf(root, EntityManager.prototype)
  const subscriber = { onFlush: ({ em }: { readonly em: Manager }) => noteFlush(em) }
  root.getEventManager().registerSubscriber(subscriber)
  // For forks with `freshEventManager`.
  const subscribers = root.config.get('subscribers') as object[]
  subscribers.push(subscriber)
}

function usesOwnEntities(em: Manager): boolean {
  return !em.global || em.config.get('allowGlobalContext') === true
}

/** For the methods that MikroORM allows on the global `EntityManager`, which `observingUses` does not report. */
function claimContext(self: Manager): Use | undefined {
  const em = contextOf(self, false)
  return usesOwnEntities(em) ? claim(em) : undefined
}

/** An upsert writes at once, and puts its entities into the identity map. */
async function upserting<T extends Entity | Entity[]>(
  self: Manager,
  options: unknown,
  upsert: () => Promise<T>,
): Promise<T> {
  if (Object(options).disableIdentityMap ?? self.config.get('disableIdentityMap')) return upsert()
  const use = claimContext(self)
  const result = await upsert()
  if (use !== undefined) noteWritten(contextOf(self, false), use, [result].flat() as Entity[])
  return result
}

function assertCleared(em: Manager): void {
  if (uses.get(em)?.needsClear) throw refuse(STALE)
}

function claim(em: Manager): Use | undefined {
  const [tx, last] = [ambientTransaction(), uses.get(em)]
  if (tx?.hasFailed === true) throw refuse(LATE)
  if (tx?.hooks === undefined) {
    // An error handler may still read, unless the identity map could answer with the work that was rolled back.
    if (last?.needsClear && hasStaleEntity(em)) throw refuse(STALE)
    return undefined
  }
  tx.checkScope()
  if (last?.tx === tx) {
    if (last.refusal !== undefined) throw last.refusal
    last.pin.em = em
    watchGuest(em, last)
    return last
  }
  if (last?.tx.transaction !== undefined || flushesOutside.get(em)) throw refuse(SHARED, tx)
  if (last !== undefined && !isRetryOf(last.tx, tx)) assertCleared(em)
  // An attempt that failed before it called the EntityManager may have changed an entity too.
  if (hasStaleEntity(em) || (tx.attempt?.isRepeat === true && pendingIn(em).length > 0)) throw refuse(STALE, tx)
  return beginUse(em, tx)
}

function beginUse(em: Manager, tx: AmbientTransaction): Use {
  const [older, requirement] = [entitiesBefore(em), new FlushRequirement(em, tx)]
  const use: Use = { tx, scope: tx.scope, guests: new WeakSet(), requirement, pin: { em } }
  uses.set(em, use)
  undoOnFailure(tx, em, () => {
    // A later transaction may have begun to use it while this one tried to commit.
    if (uses.get(em) !== use) refuse(SHARED, uses.get(em)!.tx)
    use.needsClear ||= tx.transaction === undefined && entitiesOf(em).length > 0
    for (const entity of pendingIn(em)) if (!isNew(entity)) stale.add(entity)
    detachAdded(em, older, tx)
  })
  if (isSeparate(em.getTransactionContext(), tx)) throw refuse(AROUND, tx)
  exemptLoads(em, requirementOf)
  requireFlush(tx, names.get(em.config)!, new WeakRef(em), use.pin)
  return use
}

function entitiesBefore(em: Manager): WeakMap<Entity, boolean> {
  return new WeakMap(entitiesOf(em).map((entity) => [entity, isInitialized(entity)]))
}

/** The caller of a nested method would flush what the method leaves behind after its rollback. */
function watchGuest(em: Manager, use: Use): void {
  const { tx, scope, guests } = use
  if (tx.scope === undefined || tx.scope === scope || guests.has(tx.scope)) return
  guests.add(tx.scope)
  const [older, before] = [entitiesBefore(em), new Map(pendingIn(em).map((each) => [each, changesOf(em, each)]))]
  // Only the changes of a stored entity can be compared.
  const isUntouched = (entity: Entity): boolean =>
    !isNew(entity) && before.has(entity) && isDeepStrictEqual(before.get(entity), changesOf(em, entity))
  undoOnFailure(tx, em, () => {
    if (tx.transaction === undefined) return
    if (!pendingIn(em).every(isUntouched)) refuseUndone(use)
    // It may have loaded rows that its rollback has undone.
    detachAdded(em, older, tx)
  })
}

function refuseUndone(use: Use): void {
  use.refusal = refuse(UNDONE, use.tx)
}

function requireFlush(tx: AmbientTransaction, name: string, weak: WeakRef<Manager>, pin: Use['pin']): void {
  tx.unsent(name, () => isFlushed(pin.em ?? weak.deref()), 'unflushed')
}

function isFlushed(em: Manager | undefined): boolean {
  if (em === undefined) return true
  const context = em.getTransactionContext()
  // A transaction of MikroORM flushes its own EntityManager, unless it rolls back.
  if (sharingForks.has(em) ? isRolledBack(context) : context !== undefined) return true
  // A nested method may have abandoned its fork.
  return uses
    .get(em)!
    .requirement.forgotten()
    .every((entity) => stale.has(entity))
}

function requirementOf(em: Manager): FlushRequirement | undefined {
  const use = uses.get(em)
  return use?.tx.transaction === undefined ? undefined : use.requirement
}

async function flushing(em: Manager, flush: () => Promise<void>): Promise<void> {
  const use = uses.get(em)
  if (use?.tx.transaction === undefined) return flush()
  await use.requirement.flushing(flush)
  if ((writes.get(use.tx) ?? 0) > PINNED_WRITES_MAX && queuedIn(em).length === 0) use.pin.em = undefined
}

/** By now, the stacks also hold the entities that are reached by cascades. */
function noteFlush(em: Manager): void {
  const use = claim(em)
  if (hasStaleEntity(em)) throw refuse(STALE)
  if (use === undefined) return
  const work = em.getUnitOfWork(false)
  const owners = work.getCollectionUpdates().map(({ owner }) => owner)
  noteWritten(em, use, [...work.getChangeSets().map(({ entity }) => entity), ...owners])
}

function noteWritten(em: Manager, use: Use, entities: readonly Entity[]): void {
  const { tx, scope } = use
  // The write may include changes that the caller of the nested transaction made, and would not be repeated after a rollback.
  if (tx.scope !== undefined && tx.scope !== scope) undoOnFailure(tx, em, () => refuseUndone(use))
  writes.set(tx, (writes.get(tx) ?? 0) + entities.length)
  for (const entity of entities) staleOnFailure(tx, entity)
}
