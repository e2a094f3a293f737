import { Module } from 'node:module'
import {
  ambientTransaction,
  interceptMethods,
  isMutable,
  mayUseInternals,
  missingMember,
  observeMethod,
  refuseUnsafe,
} from '../sql/index.ts'
import { type MongooseDocument, mongooseDocuments, topLevelOf } from './mongoose-documents.ts'

interface Class {
  readonly prototype: object
}

/** The module. */
export interface MongooseLibrary {
  readonly version: string
  readonly Collection: Class
  readonly Connection: Class
  readonly Document: Class
  readonly Model: Class
}

/** The private members that Concordat uses, from the module. */
const LIBRARY_SHAPE: Readonly<Record<string, string>> = {
  'Collection.prototype._getCollection': 'function',
  'Document.prototype.$__buildDoc': 'function',
  'Document.prototype.$set': 'function',
  'Model.prototype.$save': 'function',
}

const MAIN_FILE = /[\\/]mongoose[\\/]index\.js$/

/** The classes whose methods are intercepted already. Instances of `Mongoose` share them. */
const adapted = new WeakSet<object>()
/** The clients whose documents are restored, and how their operations get the branch's session. */
const clients = new WeakMap<object, 'explicit' | 'implicit'>()
/** Documents that a failed attempt has saved, and that could not be restored. */
const stale = new WeakSet<MongooseDocument>()

/** The first private member that `library` lacks. */
export function missingInMongoose(library: MongooseLibrary): string | undefined {
  return missingMember(library, LIBRARY_SHAPE) ?? (getterKey(library) ? undefined : 'the getter of paths')
}

/** From now on, the documents of `client` are restored when an attempt fails. */
export function trackDocuments(library: MongooseLibrary, client: object, sessions: 'explicit' | 'implicit'): void {
  if (clients.get(client) !== 'implicit') clients.set(client, sessions)
  if (adapted.has(library.Document)) return
  adapted.add(library.Document)
  interceptChanges(library)
  interceptSaves(library)
}

/** The same for an application that passes only the client. Nothing leads from there to Mongoose, so this searches the loaded modules. */
export function trackLoadedMongoose(client: object): void {
  for (const [path, loaded] of Object.entries(Module.createRequire(process.execPath).cache ?? {})) {
    const library = MAIN_FILE.test(path) ? (loaded?.exports as MongooseLibrary) : undefined
    if (library === undefined || !mayUseInternals(library.version, [8, 0, 99], [9, 0, 99])) continue
    if (missingInMongoose(library) === undefined) trackDocuments(library, client, 'explicit')
  }
}

/**
 * The map of documents that Mongoose's own `transaction()` keeps on a session. Mongoose looks a document up in it before each save and
 * deletion with that session.
 *
 * An untracked document, as in a bundle, is first seen here. Whether the callback or earlier code changed it is unknown by then, so a
 * retry could skip the change or apply it twice.
 */
export class SavedDocuments extends Map<MongooseDocument, unknown> {
  override has(saved: MongooseDocument): boolean {
    const [tx, document] = [ambientTransaction(), topLevelOf(saved)]
    if (isTracked(document)) mongooseDocuments.willSave([document])
    else if (tx?.attempt?.isRepeat === true && stale.has(document))
      throw refuseUnsafe(
        tx,
        'a failed attempt has saved this Mongoose document, so a retry could skip or repeat its changes. ' +
          'Load it inside the callback, or use mongooseDatabase() of concordat/mongoose',
      )
    else if (tx?.attempt?.mayRepeat === true) tx.hooks?.restoreOnFailure(() => stale.add(document))
    return super.has(saved)
  }
}

/** The key that only the session of a branch has. */
export const IS_BRANCH_SESSION = Symbol('concordat.isBranchSession')

function isTracked(document: unknown): document is MongooseDocument {
  const { db } = Object(document) as Partial<MongooseDocument>
  return adapted.has(db?.base?.Document as object) && clients.has(db!.getClient())
}

function getterKey({ Document }: MongooseLibrary): symbol | undefined {
  return Object.getOwnPropertySymbols(Document.prototype).find((key) => key.description === 'mongoose#Document#get')
}

function interceptChanges(library: MongooseLibrary): void {
  const { Document, Model } = library
  const noteChange = (document: MongooseDocument): void => {
    const topLevel = topLevelOf(document)
    if (isTracked(topLevel)) mongooseDocuments.changes(topLevel)
  }
  interceptMethods<MongooseDocument>(Document.prototype, ['$__buildDoc'], (document, call) => {
    if (isTracked(document)) mongooseDocuments.builds(document)
    return call()
  })
  // An array reports some changes only after it has made them.
  interceptMethods<MongooseDocument>(Document.prototype, [getterKey(library)!, 'get', '$get'], (document, call) => {
    const value = call()
    const topLevel = (isMutable(value) || Object(value).$isSubdocument) && topLevelOf(document)
    if (isTracked(topLevel)) mongooseDocuments.reads(topLevel, value as object)
    return value
  })
  observeMethod<MongooseDocument>(Document.prototype, 'markModified', (document) => mongooseDocuments.marks(document))
  const changing = ['$set', 'set', '$inc', 'markModified', '$isDeleted']
  interceptMethods<MongooseDocument>(Document.prototype, changing, (document, call, args) => {
    if (args.length > 0) noteChange(document)
    return call()
  })
  interceptMethods<MongooseDocument>(Model.prototype, ['increment'], (document, call) => {
    noteChange(document)
    return call()
  })
}

function interceptSaves({ Model }: MongooseLibrary): void {
  const saves = (given: unknown, session: unknown, call: () => unknown): unknown => {
    const documents = [given].flat().filter(isTracked)
    const isExplicit = documents.some(({ db }) => clients.get(db!.getClient()) === 'explicit')
    // Without the session, the save commits on its own.
    return mongooseDocuments.saves(documents, async () => call(), isExplicit && !Object(session)[IS_BRANCH_SESSION])
  }
  interceptMethods<MongooseDocument>(Model.prototype, ['save', '$save'], (document, call, [options]) =>
    saves(document, Object.hasOwn(Object(options), 'session') ? Object(options).session : document.$session(), call),
  )
  interceptMethods(Model, ['insertMany', 'bulkSave'], (_, call, [documents, options]) =>
    saves(documents, Object(options).session, call),
  )
}
