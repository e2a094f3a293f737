import * as z from 'zod'
import { ConcordatError, parseJson, toError } from '../../../base/index.ts'
import type { Caller } from '../../../coordinator/access/index.ts'
import { type OverrideAuthor, SagaTablesError, type StoredSagas } from '../../../workflows/saga/index.ts'
import { InvalidRequestError, json, problemResponse, read } from '../http/response.ts'
import type { GatewayRoute } from '../http/route.ts'
import { why } from '../transactions/schemas.ts'
import { type SagaView, shownSaga } from './model/saga.ts'
import { SAGA_STATES, type SagaFilter } from './model/sagas.ts'
import type { ApplicationDatabases } from './sources/application-databases.ts'
import type { ObservedJournal } from './sources/observed-journal.ts'

// Names and ids may contain any character, and may be "..", so they are never a part of a path.
const text = z
  .string()
  .min(1)
  .max(400)
  .regex(/^\P{Cc}*$/u, 'control characters are not allowed')
const identity = z.object({ journal: text, name: text, id: text })
const filter = z.object({
  name: text.optional(),
  state: z.enum(SAGA_STATES).optional(),
  id: text.optional(),
  afterName: text.optional(),
  afterId: text.optional(),
  afterMs: z.coerce.number().int().optional(),
})

/** An empty field of a form means that it is not set. @throws InvalidRequestError */
export function sagaFilterIn(query: URLSearchParams): SagaFilter {
  const given = Object.fromEntries([...query].filter(([, value]) => value !== ''))
  const { name, state, id, afterName, afterId, afterMs } = read(filter, given)
  const isLater = afterName !== undefined && afterId !== undefined && afterMs !== undefined
  return { name, state, id, after: isLater ? { name: afterName, id: afterId, begunMs: afterMs } : undefined }
}

/** @throws InvalidRequestError */
export async function readSaga(
  databases: ApplicationDatabases,
  query: URLSearchParams,
  showsPayloads: boolean,
): Promise<SagaView> {
  const { journal, name, id } = read(identity, Object.fromEntries(query))
  const observed = await findJournal(databases, journal)
  const view = { kind: 'saga', journal, name, id, saga: undefined, error: undefined } as const
  if (observed instanceof Error) return { ...view, error: observed.message }
  const stored = observed.details(name, id)
  const details = await stored.get()
  if (details instanceof Error) return { ...view, error: details.message }
  return { ...view, saga: details && shownSaga(details, showsPayloads), staleSinceMs: stored.staleSinceMs }
}

async function findJournal(databases: ApplicationDatabases, key: string): Promise<ObservedJournal | Error> {
  const { journals, unread } = await databases.find()
  const error = unread.find(({ name }) => key.startsWith(`${name}/`))?.error
  return journals.find((each) => each.key === key) ?? new Error(error ?? `this console has no journal ${key}`)
}

const request = identity.extend({ reason: why, by: why.optional() })
const value = z.string().transform(normalJson)

interface Target {
  readonly sagas: StoredSagas
  readonly name: string
  readonly id: string
  readonly author: OverrideAuthor
}

/** The changes of `concordat saga`. Each one is recorded with the saga, in the same transaction. */
export function sagaActionRoutes(databases: ApplicationDatabases): readonly GatewayRoute[] {
  /** @param apply resolves with a confirmation, or with undefined if nothing was changed because of `otherwise` */
  const route = <Fields>(
    action: string,
    fields: z.ZodType<Fields>,
    apply: (target: Target, fields: Fields) => Promise<string | undefined>,
    otherwise = '',
  ): GatewayRoute => ({
    method: 'POST',
    path: `/saga/${action}`,
    action: `saga.${action}`,
    handle: async ({ body, caller }) => {
      const { journal: key, name, id, reason, by } = read(request, body)
      const [given, author] = [read(fields, body), { by: authorOf(caller, by), reason }]
      const journal = await findJournal(databases, key)
      if (journal instanceof Error)
        return problemResponse(503, 'SAGA_TABLES', `Nothing was changed: ${journal.message}`)
      const result = await apply({ sagas: journal.stored, name, id, author }, given).catch(toError)
      journal.changed()
      if (typeof result === 'string') return json(200, { message: result })
      if (result === undefined) return problemResponse(409, 'SAGA_OVERRIDE', `Nothing was changed: ${otherwise}.`)
      if (result instanceof ConcordatError && !(result instanceof SagaTablesError))
        return problemResponse(409, result.code, `Nothing was changed: ${result.message}`)
      const unsure = `${result.message}. Look at the saga before you try again, because the change may have been made.`
      return problemResponse(503, 'SAGA_TABLES', unsure)
    },
  })
  const nothing = z.object({})
  return [
    route(
      'retry',
      nothing,
      async ({ sagas, name, id, author }) =>
        (await sagas.retry(name, id, author)) ? 'The saga continues.' : undefined,
      'the saga is not stuck',
    ),
    route(
      'cancel',
      nothing,
      async ({ sagas, name, id, author }) =>
        (await sagas.cancel(name, id, author)) ? 'The saga is compensating.' : undefined,
      'the saga has ended, has returned, or is already compensating',
    ),
    route('skip', z.object({ step: text }), async ({ sagas, name, id, author }, { step }) => {
      await sagas.override(name, id, { action: 'skip', step }, author)
      return `The saga continues, and skips “${step}”.`
    }),
    route('answer', z.object({ step: text, result: value }), async ({ sagas, name, id, author }, { step, result }) => {
      await sagas.override(name, id, { action: 'answer', step, result }, author)
      return `The saga continues with your result for “${step}”.`
    }),
    route(
      'tell',
      z.object({ event: text, data: z.literal('').or(value).default('') }),
      async ({ sagas, name, id, author }, { event, data }) =>
        (await sagas.tell(name, id, event, data, author)) ? `The saga has received the event “${event}”.` : undefined,
      'the saga takes no more events, or this one has timed out or has other data',
    ),
  ]
}

/** Without access rules a gateway does not know its callers, so they state their names. @throws InvalidRequestError */
function authorOf({ name, address }: Caller, stated: string | undefined): string {
  if (name !== undefined) return `${name} (console)`
  if (stated === undefined) throw new InvalidRequestError('by: give your name, which is stored with the saga')
  return `${stated} (console, name not verified, from ${address.replace(/:\d+$/, '')})`
}

/** Converts JSON to the form in which a saga stores it. @throws InvalidRequestError */
function normalJson(given: string): string {
  let parsed: unknown
  try {
    parsed = parseJson(given)
  } catch {
    throw new InvalidRequestError('This is not JSON. Write a string in double quotes: "like this".')
  }
  const numbers = given.replace(/"(?:[^"\\]|\\.)*"/g, '').match(/-?\d[\d.e+-]*/gi) ?? []
  const rounded = numbers.find((each) => Math.abs(Number(each)) > Number.MAX_SAFE_INTEGER)
  if (rounded === undefined) return JSON.stringify(parsed)
  throw new InvalidRequestError(`The number ${rounded} is too large to be stored exactly. Write it as a string.`)
}
