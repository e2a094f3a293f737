/** Mongoose in transactions. */

export { type MongooseConnectionShape, mongooseDatabase } from './mongoose.ts'
