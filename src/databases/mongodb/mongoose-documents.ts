import { Restorer, Snapshot } from '../sql/index.ts'

/** A document of Mongoose 8 or 9, with the private members that hold its state. */
export interface MongooseDocument {
  readonly $__: { readonly activePaths: object }
  readonly $isSubdocument?: boolean
  /** The connection. A subdocument has none. */
  readonly db?: { readonly base?: { readonly Document: object }; getClient(): object }
  $session(): unknown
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

/** Takes top-level documents, and restores them with their subdocuments, arrays and maps. */
export const mongooseDocuments = new Restorer<MongooseDocument>((document) =>
  captureDocument(document, new Snapshot(captureSpecial)),
)

export function topLevelOf(document: MongooseDocument): MongooseDocument {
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
