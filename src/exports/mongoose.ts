/** `concordat/mongoose`: a connection of Mongoose as the deciding database. */
export { type MongooseConnectionShape, mongooseDatabase } from '../integrations/mongoose/index.ts'
