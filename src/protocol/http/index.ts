/** The HTTP contract: what coordinators and services say to each other, as schemas from which OpenAPI is generated. */
export {
  checkCredentials,
  credentialHeaders,
  type ServiceCredentials,
  serviceCredentialsOf,
  voteProof,
} from './credentials.ts'
export { type HttpCallerOptions, HttpStatusError, messageForStatus } from './http-caller.ts'
export { type HttpExchange, type HttpPlace, sendOnce } from './http-exchange.ts'
export { HttpService } from './http-service.ts'
export { openApiAnswer, openApiBody, openApiParameter, openApiSchemas, serviceOpenApi } from './openapi.ts'
export * from './service-protocol.ts'
export { tracesSchema } from './traces-config.ts'
