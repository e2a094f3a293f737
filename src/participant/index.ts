/** `concordat/participant`: for services that take part in transactions. */
export {
  BRANCH_HEADER,
  type BranchTicket,
  ConcordatError,
  InvalidOptionsError,
  type Logger,
  MalformedIdError,
  type Txid,
} from '../base/index.ts'
export * from './kv/index.ts'
export * from './service/index.ts'
export * from './sql-journal/index.ts'
