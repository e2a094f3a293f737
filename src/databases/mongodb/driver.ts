import { CALL_MS_MAX } from '../sql/index.ts'

/** The part of the driver's `ClientSession` that this adapter uses. */
export interface MongoSessionShape {
  readonly id: object | undefined
  readonly serverSession?: { isDirty: boolean }
  readonly hasEnded?: boolean
  inTransaction(): boolean
  startTransaction(options?: object): void
  commitTransaction(): Promise<unknown>
  /** Aborts an open transaction. */
  endSession(): Promise<void>
}

/** The part of the driver's `MongoClient` that this adapter uses. */
export interface MongoClientShape<Session extends MongoSessionShape = MongoSessionShape> {
  readonly options: { readonly monitorCommands: boolean }
  startSession(): Session
  db(name?: string): { readonly databaseName: string; command(command: object, options?: object): Promise<object> }
  on(event: 'commandStarted' | 'commandSucceeded' | 'commandFailed', listener: (event: never) => void): unknown
}

export type Document = Readonly<Record<string, unknown>>

/** Sends a command to the primary. @throws the driver's error, or the first write error */
export type Command = (database: string, command: Document) => Promise<Document>

/** Whatever the client's defaults are, a commit must survive a crash and an election (P3). */
export const TRANSACTION = {
  readPreference: 'primary',
  readConcern: { level: 'majority' },
  writeConcern: { w: 'majority', journal: true },
} as const

/** The same, for replies. */
const COMMAND = { readPreference: 'primary', promoteLongs: true, promoteValues: true, useBigInt64: false, raw: false }

export const CODES = {
  unauthorized: 13,
  authenticationFailed: 18,
  namespaceExists: 48,
  writeConflict: 112,
  noSuchTransaction: 251,
  duplicateKey: 11_000,
} as const

/** @param timeoutMs the driver closes the connection after it. 0 for none */
export function commandIn(client: MongoClientShape, session?: MongoSessionShape, timeoutMs = CALL_MS_MAX): Command {
  const options = timeoutMs === 0 ? { ...COMMAND, session } : { ...COMMAND, session, timeoutMS: timeoutMs }
  return async (database, command) => {
    const reply = (await client.db(database).command(command, options)) as Document
    const failure = writeErrorOf(reply)
    if (failure !== undefined) throw failure
    return reply
  }
}

export interface Commands {
  /** In the session's transaction. */
  readonly command: Command
  /** For `hello`, which a transaction refuses. */
  readonly outside: Command
}

export function commandsOf(client: MongoClientShape, session: MongoSessionShape, timeoutMs?: number): Commands {
  return { command: commandIn(client, session, timeoutMs), outside: commandIn(client, undefined, timeoutMs) }
}

/** The documents in the reply to a command that opens a cursor. */
export function firstBatchOf<Found = Document>({ cursor }: Document): readonly Found[] {
  return (cursor as { readonly firstBatch: readonly Found[] }).firstBatch
}

/** A write command succeeds even if its writes fail. */
export function writeErrorOf(reply: Document): Error | undefined {
  const [first] = (reply.writeErrors ?? []) as readonly Document[]
  if (first !== undefined) return Object.assign(new Error(String(first.errmsg)), { code: Number(first.code) })
  return Number(reply.nErrors) > 0 ? new Error('a write of bulkWrite failed') : undefined
}

/** Prepares an error that is thrown inside the driver. A bulk write copies its fields to an error whose `name` is read-only. */
export function forDriver(error: Error): Error {
  return Object.defineProperty(error, 'name', { value: error.name, enumerable: false })
}

export function codeOf(error: unknown): number {
  return Number((error as { code?: unknown } | undefined)?.code)
}

export function hasLabel(
  error: unknown,
  label: 'TransientTransactionError' | 'UnknownTransactionCommitResult',
): boolean {
  return (error as { errorLabels?: readonly string[] } | undefined)?.errorLabels?.includes(label) === true
}

/** The id of a session, from its `id` or from a command's `lsid`. */
export function idOf(lsid: unknown): string {
  return (lsid as { id?: { toString(encoding: 'hex'): string } } | undefined)?.id?.toString('hex') ?? ''
}
