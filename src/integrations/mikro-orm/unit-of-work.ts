import {
  type AmbientTransaction,
  ambientTransaction,
  isSameContent,
  owningSavepoints,
  refuse,
  skipCacheWrites,
  UnsafeCallError,
} from '../../databases/sql/index.ts'
import { entitiesOf } from './changes.ts'
import { isRolledBack, isSeparate } from './connection.ts'
import { drafts, isDirty } from './dirty-check.ts'
import { exemptLoads, FlushRequirement } from './flush-requirement.ts'
import {
  contentOf,
  contextOf,
  type Entity,
  isInitialized,
  isNew,
  type Manager,
  managerOf,
  observingUses,
} from './internals.ts'
import { hasLostChanges, unwatchAll } from './lost-changes.ts'
import {
  detachAdded,
  freshEntitiesOf,
  hasStaleChanges,
  isStale,
  markStale,
  refreshStale,
  STALE,
} from './stale-entities.ts'

/**
 * An attempt's use of an `EntityManager`. A unit of work believes that what it has flushed is stored, and flushes the changes of all of
 * its users. Therefore:
 *
 * 1. An `EntityManager` serves one transaction at a time, and only that one may flush it.
 * 2. After a failed attempt, the entities that it added are detached, so that the next attempt loads them again.
 * 3. Those, and older entities that it changed, are stale. No transaction may use a stale entity, and no flush may
 *    write what the attempt has left in one, or ignore a later change to a detached one.
 * 4. Code that outlives a failed attempt can't use it.
 * 5. A transaction can't use one that would flush in a separate transaction of MikroORM.
 * 6. Under `strict`, a transaction does not commit while a change that it has made awaits a flush.
 */
interface Use {
  readonly tx: AmbientTransaction
  /** The nested transaction over all databases in which it began, if any. */
  readonly scope: object | undefined
  /** The entities that it had before, and whether each was initialized. */
  readonly older: ReadonlyMap<Entity, boolean>
  /** The entities that it has written, and whether each was new. */
  readonly flushed: Map<Entity, boolean>
  /** The nested transactions that have used it, other than `scope`. */
  readonly guests: WeakSet<object>
  /** Only under `strict`. */
  requirement?: FlushRequirement
  /** Why the rollback of a nested transaction has made it unusable. */
  refusal?: Error
}

const uses = new WeakMap<Manager, Use>()
/** The name of each participant, by the configuration that its forks share. */
const names = new WeakMap<object, string>()
/** The number of running flushes outside of transactions. MikroORM would run a further one in their async context. */
const flushesOutside = new WeakMap<Manager, number>()
/** The forks that share a transaction of MikroORM, which does not flush them. */
const sharingForks = new WeakSet<Manager>()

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
      if (ambientTransaction() !== undefined) return requirementOf(em)?.flushing(() => super.flush()) ?? super.flush()
      if (uses.get(em)?.tx.transaction !== undefined) throw new UnsafeCallError(SHARED)
      if (hasStaleChanges(em)) throw new UnsafeCallError(STALE)
      flushesOutside.set(em, (flushesOutside.get(em) ?? 0) + 1)
      try {
        await super.flush()
      } finally {
        flushesOutside.set(em, flushesOutside.get(em)! - 1)
      }
    }

    override clear(): void {
      unwatchAll(contextOf(this, false))
      super.clear()
    }

    override fork(options?: { readonly keepTransactionContext?: boolean }): Manager {
      const fork = super.fork(options)
      if (options?.keepTransactionContext) sharingForks.add(fork)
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
      const em = contextOf(this, false)
      const tracked = (): Promise<unknown> => requirementOf(em)?.refreshing(entity, refresh) ?? refresh()
      return isStale(entity) ? refreshStale(em, entity, tracked) : tracked()
    }

    override async transactional(work: unknown, options?: { readonly propagation?: string }): Promise<unknown> {
      const tx = ambientTransaction()
      const propagation = options?.propagation ?? ''
      if (tx !== undefined && LEAVING.includes(propagation))
        throw refuse(`the propagation ${propagation} of MikroORM would leave the transaction; use outside()`, tx)
      if (tx === undefined && hasLostChanges(contextOf(this, false))) throw new UnsafeCallError(STALE)
      const call = (): Promise<unknown> => super.transactional(work, options)
      const isInner = tx !== undefined && contextOf(this, false).getTransactionContext() !== undefined
      const transact = isInner ? () => owningSavepoints(call) : call
      // The fork starts with this one's entities, and hands its own back.
      return claimContext(this)?.requirement?.exempting(transact) ?? transact()
    }
  }
  Object.setPrototypeOf(root, EntityManager.prototype)
  const subscriber = { onFlush: ({ em }: { readonly em: Manager }) => noteFlush(em) }
  root.getEventManager().registerSubscriber(subscriber)
  // For forks with `freshEventManager`.
  const subscribers = root.config.get('subscribers') as object[]
  subscribers.push(subscriber)
}

/** For the methods that MikroORM allows on the global `EntityManager`, which `observingUses` does not report. */
function claimContext(self: Manager): Use | undefined {
  const em = contextOf(self, false)
  return !em.global || em.config.get('allowGlobalContext') ? claim(em) : undefined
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
  if (use !== undefined) noteWritten(use, [result].flat() as Entity[])
  return result
}

function claim(em: Manager): Use | undefined {
  const tx = ambientTransaction()
  if (tx?.hasFailed === true) throw new UnsafeCallError(LATE)
  if (tx?.hooks === undefined) return undefined
  tx.checkScope()
  const last = uses.get(em)
  if (last?.tx === tx) {
    if (last.refusal !== undefined) throw last.refusal
    watchGuest(em, last)
    return last
  }
  if (last?.tx.transaction !== undefined || flushesOutside.get(em)) throw refuse(SHARED, tx)
  const entities = freshEntitiesOf(em, tx)
  // An attempt that failed before it called the EntityManager may have changed an entity too.
  const isFirstUse = (entity: Entity): boolean =>
    uses.get(managerOf(entity))?.tx !== tx && drafts.get(entity)?.txid !== tx.txid
  const isSuspect = (entity: Entity): boolean => isFirstUse(entity) && isDirty(em, entity)
  if (tx.attempt?.isRepeat === true && entities.some(isSuspect)) throw refuse(STALE, tx)
  for (const entity of entities.filter(isNew).filter(isFirstUse))
    drafts.set(entity, { txid: tx.txid, content: contentOf(entity) })
  const older = new Map(entities.map((entity) => [entity, isInitialized(entity)]))
  const use: Use = { tx, scope: tx.scope, older, flushed: new Map(), guests: new WeakSet() }
  uses.set(em, use)
  tx.hooks.restoreOnFailure(() => invalidate(em, use))
  if (isSeparate(em.getTransactionContext(), tx)) throw refuse(AROUND, tx)
  if (tx.isStrict === true) requireFlush(em, use)
  return use
}

/** The caller of a nested method would flush what the method leaves behind after its rollback. */
function watchGuest(em: Manager, use: Use): void {
  const { tx, scope, guests } = use
  if (tx.scope === undefined || tx.scope === scope || guests.has(tx.scope)) return
  guests.add(tx.scope)
  const [older, queued] = [new Set(entitiesOf(em)), new Set(queuedIn(em))]
  const before = new Map(changedIn(em).map((entity) => [entity, contentOf(entity)]))
  const isUntouched = (entity: Entity): boolean => isSameContent(before.get(entity) ?? [], contentOf(entity))
  tx.hooks?.restoreOnFailure(() => {
    if (!queuedIn(em).every((entity) => queued.has(entity)) || !changedIn(em).every(isUntouched)) refuseUndone(use)
    // It may have loaded rows that its rollback has undone.
    detachAdded(em, older, tx)
  })
}

function refuseUndone(use: Use): void {
  use.refusal = refuse(UNDONE, use.tx)
}

function changedIn(em: Manager): readonly Entity[] {
  return entitiesOf(em).filter((entity) => isNew(entity) || isDirty(em, entity))
}

function requireFlush(em: Manager, use: Use): void {
  const requirement = new FlushRequirement(em, use.tx, () => queuedIn(em))
  use.requirement = requirement
  exemptLoads(em, requirementOf)
  const isFlushed = (): boolean => {
    const context = em.getTransactionContext()
    // A transaction of MikroORM flushes its own EntityManager, unless it rolls back.
    if (sharingForks.has(em) ? isRolledBack(context) : context !== undefined) return true
    const queued = new Set(queuedIn(em))
    // A nested method may have abandoned its fork.
    if (use.scope === undefined && hasLostChanges(em)) return false
    return requirement.forgotten().every((entity) => isStale(entity) && !queued.has(entity))
  }
  use.tx.unsent(names.get(em.config)!, isFlushed, 'unflushed')
}

function requirementOf(em: Manager): FlushRequirement | undefined {
  const use = uses.get(em)
  return use?.tx.transaction === undefined ? undefined : use.requirement
}

/** An entity stays in these stacks if a fork or `insert()` has written it. */
function queuedIn(em: Manager): readonly Entity[] {
  const work = em.getUnitOfWork(false)
  const removed = [...work.getRemoveStack()].filter((entity) => !isNew(entity) && !isStale(entity))
  return [...[...work.getPersistStack()].filter(isNew), ...removed]
}

/** By now, the stacks also hold the entities that are reached by cascades. */
function noteFlush(em: Manager): void {
  const use = claim(em)
  if (use === undefined) return
  freshEntitiesOf(em, use.tx)
  const work = em.getUnitOfWork(false)
  const owners = work.getCollectionUpdates().map(({ owner }) => owner)
  noteWritten(use, [...work.getChangeSets().map(({ entity }) => entity), ...owners])
}

function noteWritten(use: Use, entities: readonly Entity[]): void {
  const { tx, scope, flushed } = use
  // The write may include changes that the caller of the nested transaction made, and would not be repeated after a rollback.
  if (tx.scope !== undefined && tx.scope !== scope) tx.hooks?.restoreOnFailure(() => refuseUndone(use))
  for (const entity of entities) flushed.getOrInsertComputed(entity, isNew)
}

function invalidate(em: Manager, use: Use): void {
  const { older, flushed } = use
  // A later transaction may have begun to use it while this one tried to commit.
  if (uses.get(em) !== use) uses.get(em)!.tx.abortWith(new UnsafeCallError(SHARED))
  markStale(em, older, flushed)
  detachAdded(em, older, use.tx)
}
