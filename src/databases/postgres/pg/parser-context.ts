import { AsyncResource } from 'node:async_hooks'
import { ambientTransaction } from '../../sql/index.ts'
import { wrapRowParsing } from './internals.ts'

/** The async context in which a client calls type parsers. Undefined for the connection's own. */
export interface ParserContext {
  caller: AsyncResource | undefined
}

const contexts = new WeakMap<object, ParserContext>()

/** P10: the plain calls of a type parser join the caller's transaction. Reset `caller` when the query has ended. */
export function parseInCallerContext(client: object): ParserContext | undefined {
  if (ambientTransaction() === undefined) return undefined
  const context = contexts.get(client) ?? attach(client)
  context.caller = new AsyncResource('concordat.parser')
  return context
}

function attach(client: object): ParserContext {
  const context: ParserContext = { caller: undefined }
  contexts.set(client, context)
  wrapRowParsing(client, (parse, self, rows) =>
    context.caller === undefined ? parse.call(self, rows) : context.caller.runInAsyncScope(parse, self, rows),
  )
  return context
}
