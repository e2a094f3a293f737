// P10: only a branch writes to a participant. Any library may open connections of its own, so Concordat watches the classes of the
// drivers, and recognizes a participant by its address.
import { AsyncResource } from 'node:async_hooks'
import { atPlace, callSite } from '../call-sites.ts'
import { ambience, ambientTransaction, detached } from '../context/context.ts'
import { refuseLateWork } from '../context/late-work.ts'
import { watchModules } from '../context/module-watch.ts'
import { refuse } from '../context/refuse.ts'
import { classify } from '../text/classify.ts'
import type { Syntax } from '../text/lexer.ts'
import { isPlainRead } from '../text/plain-reads.ts'
import type { Method } from './proxies.ts'

/** Where a pool or a connection leads, as it is configured. */
export interface Address {
  readonly host: unknown
  /** Or the path of a socket, if the port does not identify the server. */
  readonly port: unknown
  /** In MySQL a connection may have none, and then reaches all databases of its server. */
  readonly database?: string | null | undefined
}

/** Includes the directories of PostgreSQL's sockets. */
const THIS_MACHINE = /^(?:localhost$|127\.0\.0\.1$|0\.0\.0\.0$|\[?::1\]?$|\/)/i

/** Drivers and ORMs send these around a read. */
const SETTING = /^(?:set(?! (?:@@)?(?:global|persist|password))|reset|discard|use|listen|unlisten)\b/i
const ENDING = /^(?:commit|end|rollback|abort)\b(?! prepared)/i

/** The names of the participants, by server and database. A class is watched once, so all copies of this package share them. */
const KEY = Symbol.for('concordat.participants.1')
const shared = globalThis as { [KEY]?: Map<string, Map<string, string>> }
shared[KEY] ??= new Map()
const participants = shared[KEY]

const watchedDrivers = new Set<object>()

export function addParticipant(address: Address, name: string): void {
  participants.getOrInsertComputed(serverOf(address), () => new Map()).set(address.database ?? '', name)
}

/** The name of the participant to which a connection with this address can write. */
export function participantAt(address: Address): string | undefined {
  const names = participants.get(serverOf(address))
  return address.database ? (names?.get(address.database) ?? names?.get('')) : names?.values().next().value
}

function serverOf({ host, port }: Address): string {
  return `${THIS_MACHINE.test(String(host)) ? '' : String(host).toLowerCase()}:${String(port)}`
}

/** Whether the SQL only reads, or sets up its own session. @param mayEnd whether it may also end a transaction */
export function writesNothing(text: string | undefined, syntax: Syntax, mayEnd = true): boolean {
  if (text === undefined) return false
  return classify(text, syntax).readings.every((each) => {
    // The value of a setting may call a function that writes.
    const asQuery = each.code.replace(SETTING, 'select').replace(/\bset_config\b/gi, 'coalesce')
    return (mayEnd && ENDING.test(each.code)) || isPlainRead(asQuery === each.code ? each : each.with(asQuery))
  })
}

/** @returns why the calling code must not send `text` to a participant through a connection that belongs to no branch */
export function refuseWrite(participant: string, text: string | undefined, syntax: Syntax): Error | undefined {
  const tx = ambientTransaction()
  if (tx === undefined || writesNothing(text, syntax)) return undefined
  if (tx.transaction === undefined) return refuseLateWork(tx, `a statement was sent to "${participant}"`)
  return refuse(
    `a statement${atPlace(callSite())} may write to "${participant}" through a connection that is not part of the transaction. ` +
      'Use the database that postgres() or mysql() returned instead of the original pool, give its pool to every ORM and library, and take ' +
      'connections and begin their transactions inside the callback. If the statement is meant to commit by itself, send it in outside(() => …).',
  )
}

/** A driver calls back in the context of the code that opened or freed a connection, which may belong to another transaction. */
export function inCallersTransaction(callback: Method): Method {
  if (ambience() !== undefined) return AsyncResource.bind(callback)
  return function (this: unknown, ...args: unknown[]): unknown {
    return detached(() => callback.apply(this, args))
  }
}

/** A library may bring its own copy of a driver. Calls `watch` with the prototype of each class that a CommonJS module exports. */
export function watchCopies(watch: (prototype: object) => void): void {
  if (watchedDrivers.has(watch)) return
  watchedDrivers.add(watch)
  watchModules((exported) => typeof exported === 'function' && exported.prototype && watch(exported.prototype))
}
