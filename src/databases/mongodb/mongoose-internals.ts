// Every private member of Mongoose that Concordat uses.
import { Module } from 'node:module'
import {
  ambientTransaction,
  DriverMissingError,
  interceptMethods,
  isMutable,
  mayUseInternals,
  missingMember,
  observeMethod,
  Restorer,
  refuse,
  Snapshot,
  undoOnFailure,
} from '../sql/index.ts'

type Class = new (...args: unknown[]) => object

/** The module. */
export interface MongooseLibrary {
  readonly version: string
  readonly Collection: Class
  readonly Connection: Class
  readonly Document: Class
  readonly Model: Class
  readonly Schema: Class
}

/** A document of Mongoose, with the private members that hold its state. */
interface MongooseDocument {
  readonly $__: { readonly activePaths: object }
  readonly $isSubdocument?: boolean
  /** The connection. A subdocument has none. */
  readonly db?: { readonly base?: { readonly Document: object }; getClient(): object }
  $isDeleted(value: boolean): void
  $parent(): MongooseDocument | undefined
}

/** A proxy around the plain array `__array`. */
interface MongooseArray {
  readonly __array: unknown[]
  $atomics(): unknown
}

const DOCUMENT_STATE = ['_doc', '$isNew', '__index']
const INTERNAL_STATE = [
  'activePaths',
  'version',
  'isDeleted',
  'inserting',
  'savedState',
  'primitiveAtomics',
  'removedSubdocs',
  'populated',
]

const LIBRARY_SHAPE = {
  'Collection.prototype._getCollection': 'function',
  'Document.prototype.$__buildDoc': 'function',
  'Document.prototype.$set': 'function',
  'Document.prototype.$get': 'function',
  'Model.prototype.$save': 'function',
}
/** Only a save or a removal creates `savedState`, `removedSubdocs` and the session's map, so they rely on the version. */
const DOCUMENT_SHAPE = {
  $isNew: 'boolean',
  '$__.activePaths': 'object',
  '$__.isDeleted': 'boolean',
  '$__.version': 'any',
  '$__.inserting': 'any',
  '$__.primitiveAtomics': 'any',
  '$__.populated': 'any',
  '_doc.list.$atomics': 'function',
  '_doc.list.__array.0.$isSubdocument': 'boolean',
  '_doc.list.__array.0.__index': 'number',
}

const MAIN_FILE = /[\\/]mongoose[\\/]index\.js$/

/** The classes whose methods are intercepted already. Instances of `Mongoose` share them. */
const adapted = new WeakSet<object>()
/** The clients whose documents are restored. */
const clients = new WeakSet<object>()
/** Documents that a failed attempt has saved, and that could not be restored. */
const stale = new WeakSet<MongooseDocument>()
/** Takes top-level documents, and restores them with their subdocuments, arrays and maps. */
const mongooseDocuments = new Restorer<MongooseDocument>((document) =>
  captureDocument(document, new Snapshot(captureSpecial)),
)

/** The first private member that `library` lacks. */
function missingIn(library: MongooseLibrary): string | undefined {
  const missing = missingMember(library, LIBRARY_SHAPE) ?? (getterKey(library) ? undefined : 'the getter of paths')
  if (missing !== undefined) return missing
  try {
    // Unlike a model, this runs none of the application's plugins.
    const sample = new library.Document(
      { list: [{}] },
      new library.Schema({ list: [{ n: Number }] }),
    ) as MongooseDocument
    sample.$isDeleted(true)
    return missingMember(sample, DOCUMENT_SHAPE)
  } catch {
    return 'the constructor Document(values, schema)'
  }
}

/** Mongoose has no public way to give a session to models that exist already, so there is no fallback. */
export function assertSupportedMongoose(library: MongooseLibrary): void {
  const isTested = /^[89]\./.test(library.version)
  const missing = isTested ? missingIn(library) : undefined
  if (isTested && missing === undefined) return
  throw new DriverMissingError(
    `mongooseDatabase() needs Mongoose 9, or 8 from 8.19, but got ${library.version}${missing ? `, without ${missing}` : ''}. ` +
      'Use mongodb(connection.getClient()), and pass the session to every operation',
  )
}

/** Intercepts the call with which every operation of a model gets the driver's collection. */
export function interceptCollections<Self>(
  { Collection }: MongooseLibrary,
  interceptor: (self: Self, call: () => unknown) => unknown,
): void {
  interceptMethods(Collection.prototype, ['_getCollection'], interceptor)
}

/** From now on, the documents of `client` are restored when an attempt fails. */
export function trackDocuments(library: MongooseLibrary, client: object): void {
  clients.add(client)
  if (adapted.has(library.Document)) return
  adapted.add(library.Document)
  interceptChanges(library)
  interceptSaves(library)
}

/** The same for an application that passes only the client. Nothing leads from there to Mongoose, so this searches the loaded modules. */
export function trackLoadedMongoose(client: object): void {
  for (const [path, loaded] of Object.entries(Module.createRequire(process.execPath).cache ?? {})) {
    const library = MAIN_FILE.test(path) ? (loaded?.exports as MongooseLibrary) : undefined
    if (library === undefined || !mayUseInternals(library.version, [8, 19, 99], [9, 0, 99])) continue
    if (missingIn(library) === undefined) trackDocuments(library, client)
  }
}

/**
 * The map of documents that Mongoose's own `transaction()` keeps on a session. Mongoose looks a document up in it before each save and
 * deletion with that session.
 *
 * An untracked document, as in a bundle, is first seen here. Whether the callback or earlier code changed it is unknown by then, so a
 * retry could skip the change or apply it twice.
 */
export class SavedDocuments extends WeakMap<MongooseDocument, unknown> {
  override has(saved: MongooseDocument): boolean {
    const [tx, document] = [ambientTransaction(), topLevelOf(saved)]
    if (isTracked(document)) mongooseDocuments.willSave([document])
    else if (tx?.attempt?.isRepeat === true && stale.has(document))
      throw refuse(
        'a failed attempt has saved this Mongoose document, so a retry could skip or repeat its changes. ' +
          'Load it inside the callback, or use mongooseDatabase() of concordat/mongoose',
        tx,
      )
    else if (tx?.attempt?.mayRepeat === true) undoOnFailure(tx, document, () => stale.add(document))
    return super.has(saved)
  }
}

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
  const saves = (given: unknown, call: () => unknown): unknown =>
    mongooseDocuments.saves([given].flat().filter(isTracked), async () => call())
  interceptMethods(Model.prototype, ['save', '$save'], saves)
  interceptMethods(Model, ['insertMany', 'bulkSave'], (_, call, [documents]) => saves(documents, call))
}

function topLevelOf(document: MongooseDocument): MongooseDocument {
  const parent = document.$isSubdocument ? document.$parent() : undefined
  return parent ? topLevelOf(parent) : document
}

/** Whether `key` is the one under which Mongoose's own `transaction()` keeps a map of documents on the session. */
export function isDocumentsKey(key: PropertyKey): boolean {
  return typeof key === 'symbol' && key.description === 'mongoose#ClientSession#newDocuments'
}

function captureDocument(document: MongooseDocument, snapshot: Snapshot): Snapshot {
  snapshot.properties(document.$__.activePaths)
  return snapshot.members(document, DOCUMENT_STATE).members(document.$__, INTERNAL_STATE)
}

/** A populated document is saved by itself, so it is kept by reference. */
function captureSpecial(value: object, snapshot: Snapshot): boolean {
  const { $isSubdocument, __array } = value as Partial<MongooseDocument & MongooseArray>
  if ($isSubdocument === true) captureDocument(value as MongooseDocument, snapshot)
  else if (Array.isArray(value) && __array !== undefined) captureArray(value as unknown as MongooseArray, snapshot)
  else return false
  return true
}

/** The pending operations of an array, such as `$push`, are under a private symbol, which `$atomics()` reads. */
function captureArray(array: MongooseArray, snapshot: Snapshot): void {
  const key = array.$atomics.call(new Proxy({}, { get: (_, read) => read })) as symbol
  snapshot.members(array, [key]).value(array.__array)
}
