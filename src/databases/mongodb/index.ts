/** MongoDB as the deciding database. */

export type { MongoClientShape, MongoSessionShape } from './driver.ts'
export { mongodbFromUrl, type OperatedMongodb } from './from-url.ts'
export { type MongodbDatabase, type MongodbOptions, mongodb } from './mongodb.ts'
export {
  assertSupportedMongoose,
  interceptCollections,
  type MongooseLibrary,
  trackDocuments,
} from './mongoose-internals.ts'
