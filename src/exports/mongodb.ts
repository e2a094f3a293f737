/** `concordat/mongodb`: MongoDB as the deciding database. */
export {
  type MongoClientShape,
  type MongodbDatabase,
  type MongodbOptions,
  type MongoSessionShape,
  mongodb,
} from '../databases/mongodb/index.ts'
