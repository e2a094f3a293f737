import { promisify, types } from 'node:util'
import pg from 'pg'
import { expect } from 'vitest'
import { testEach } from '../../lab/support/base/tags.ts'
import type { Transaction } from '../../src/client/index.ts'
import { RecordedQuery } from '../../src/databases/postgres/postgres-js/query.ts'
import type { AmbientWorld } from './ambient.support.ts'

/** Methods that end the object or its connection, or that only the driver calls. Other tests call those that an application would. */
const NOT_CALLED =
  /^(?:constructor|newClient|end|close|destroy|release|releaseConnection|removeAllListeners|pause|ref|unref|cancel|listen|subscribe|write.*|handle.*|protocolError|serverHandshake|startTLS|pipe|emit|throwIf.*)$/

const SELECT = 'SELECT 1'
const DEPTH_MAX = 4

/** A pool, a connection or a prepared statement of a driver, with which statements would bypass the branch. */
function isRaw(value: object): boolean {
  if (typeof value === 'function') return 'unsafe' in value && RecordedQuery.of(value`SELECT 1`) === undefined
  if (types.isProxy(value)) return false
  const name = value.constructor?.name
  return (
    value instanceof pg.Client ||
    value instanceof pg.Pool ||
    /^(?:Pool|PoolConnection|PreparedStatementInfo)$/.test(name)
  )
}

/** Includes inherited members. An underscore marks those that are private to a driver. */
function keysOf(value: object): readonly string[] {
  const keys = new Set<string>()
  for (let each = value; each !== null && each !== Function.prototype; each = Object.getPrototypeOf(each))
    for (const key of Object.getOwnPropertyNames(each)) keys.add(key)
  return [...keys].filter((key) => !key.startsWith('_') && !['arguments', 'caller', 'prototype'].includes(key))
}

class Walk {
  /** The paths that lead to raw objects. */
  readonly leaks: string[] = []
  calls = 0
  readonly #seen = new Set<object>()

  /** @param calls how many calls in a row may follow */
  async visit(value: unknown, path: string, calls: number, depth = 0): Promise<void> {
    if (value === null || (typeof value !== 'object' && typeof value !== 'function')) return
    if (isRaw(value)) return void this.leaks.push(path)
    if (this.#seen.has(value) || depth > DEPTH_MAX || ArrayBuffer.isView(value)) return
    this.#seen.add(value)
    const isWrapped = types.isProxy(value) || 'unsafe' in value || value.constructor?.name.startsWith('PromiseP')
    for (const key of keysOf(value)) {
      const member = await this.#attempt(() => [Reflect.get(value, key)])
      const [found] = (member ?? []) as unknown[]
      if (typeof found !== 'function' || 'unsafe' in found) await this.visit(found, `${path}.${key}`, calls, depth + 1)
      else if (isWrapped && calls > 0 && !NOT_CALLED.test(key)) await this.#call(value, key, path, calls - 1)
    }
  }

  /** Visits the result, and what a callback or a listener receives. */
  async #call(owner: object, key: string, path: string, calls: number): Promise<void> {
    const received: unknown[] = []
    const callback = function (this: unknown, ...args: unknown[]) {
      received.push(this, ...args)
    }
    const method = (...args: unknown[]) => Reflect.apply(Reflect.get(owner, key), owner, args)
    const takesCallbacks = !owner.constructor.name.startsWith('Promise') && typeof owner !== 'function'
    const [result] = ((await this.#attempt(async () => {
      if (/^(?:on|once|off)$|Listener$/.test(key)) {
        const chained = method('walked', callback)
        ;(owner as NodeJS.EventEmitter).emit('walked')
        return [chained]
      }
      if (key === 'setMaxListeners') return [method(50)]
      if (key === 'begin' || key === 'savepoint')
        return method((scope: unknown) => this.visit(scope, `${path}.${key}(sql)`, 0).then(() => []))
      const args = /^(?:query|execute|prepare|unprepare|unsafe)$/.test(key) && !('columns' in owner) ? [SELECT] : []
      if (owner.constructor.name === 'PromisePreparedStatementInfo') args.pop()
      if (takesCallbacks && /^(?:query|execute|prepare|ping|connect|getConnection)$/.test(key))
        return [await promisify(method.bind(undefined, ...args))()]
      const made = method(...args)
      return [made instanceof Promise ? await made : made]
    })) ?? []) as unknown[]
    this.calls += 1
    for (const each of [result, ...received]) await this.visit(each, `${path}.${key}()`, calls)
  }

  /** A refusal lets nothing out. */
  #attempt(work: () => unknown): Promise<unknown> {
    return (async () => work())().catch(() => undefined)
  }
}

/** No member of a wrapped object leads to the driver's own. */
export function testNoRawObjects(getWorld: () => AmbientWorld): void {
  const drivers = ['pg', 'js', 'callbacks', 'promises'] as const
  testEach(drivers, (driver) => (driver === 'pg' || driver === 'js' ? [] : ['mariadb']))(
    'no member of a wrapped pool, connection or statement gives out a raw one (%s)',
    async (driver) => {
      const world = getWorld()
      const { database } = world[driver]()
      const walk = new Walk()
      const walking = async (tx: Transaction): Promise<never> => {
        await walk.visit(database.pool, 'pool', 3)
        await walk.visit(await tx.enlist(database as never), 'session', 2)
        throw new Error('walked')
      }
      await expect(world.concordat.transaction(walking)).rejects.toThrow('walked')
      expect(walk.leaks).toEqual([])
      expect(walk.calls).toBeGreaterThan(20)
    },
  )
}
