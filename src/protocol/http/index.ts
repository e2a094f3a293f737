/** The HTTP contract: what coordinators and services say to each other, as schemas from which OpenAPI is generated. */
export {
  checkCredentials,
  credentialHeaders,
  isVoteProof,
  type ServiceCredentials,
  serviceCredentialsOf,
  voteProof,
} from './credentials.ts'
export { openApiAnswer, openApiBody, openApiParameter, openApiSchemas, serviceOpenApi } from './openapi.ts'
export * from './service-protocol.ts'
export { tracesSchema } from './traces-config.ts'
