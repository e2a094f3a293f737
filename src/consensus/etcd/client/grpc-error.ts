/** The status codes of gRPC that this client creates or distinguishes. */
export const GrpcStatus = {
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  outOfRange: 11,
  unavailable: 14,
  unauthenticated: 16,
} as const

/** Why a call failed. */
export type FailureReason =
  /** The member is unreachable, silent, overloaded or without a leader. Another one may answer. */
  | 'unavailable'
  /** The member is a learner, which serves no requests until it is promoted. */
  | 'learner'
  /** etcd's users or roles changed during the request. The next attempt uses the new ones. */
  | 'authChanged'
  /** The member did not derive a user from the client's certificate. */
  | 'noUser'
  | 'denied'
  /** The store has reached its quota. */
  | 'noSpace'
  /** The request exceeds `--max-request-bytes`. */
  | 'tooLarge'
  /** The requested revision was compacted, or does not exist yet. */
  | 'noRevision'
  /** Any other fault of the request. */
  | 'invalid'

// The message decides, as in etcd's own client (api/v3rpc/rpctypes/error.go). The code of an error differs between
// releases, and grpc-proxy replaces most codes by UNKNOWN.
const BY_MESSAGE: readonly (readonly [part: string, reason: FailureReason])[] = [
  ['rpc not supported for learner', 'learner'],
  ['revision of auth store is old', 'authChanged'],
  ['user name is empty', 'noUser'],
  ['etcdserver: permission denied', 'denied'],
  ['database space exceeded', 'noSpace'],
  ['request is too large', 'tooLarge'],
  ['message larger than max', 'tooLarge'],
  ['required revision', 'noRevision'],
  ['too many operations in txn request', 'invalid'],
]

/** For other messages. All remaining codes, as for "not capable" or "too many requests", describe the member. */
const BY_STATUS: Readonly<Record<number, FailureReason>> = {
  [GrpcStatus.invalidArgument]: 'invalid',
  [GrpcStatus.notFound]: 'invalid',
  [GrpcStatus.outOfRange]: 'invalid',
  [GrpcStatus.permissionDenied]: 'denied',
  [GrpcStatus.unauthenticated]: 'noUser',
}

/** A call to etcd failed. A write may still have been applied, even one for which etcd reports that it has no space. */
export class GrpcError extends Error {
  readonly status: number
  readonly reason: FailureReason

  constructor(status: number, message: string, options?: ErrorOptions) {
    super(message, options)
    this.status = status
    this.reason = BY_MESSAGE.find(([part]) => message.includes(part))?.[1] ?? BY_STATUS[status] ?? 'unavailable'
  }

  /** The same request may succeed without an operator's help. */
  get isTransient(): boolean {
    return this.reason === 'unavailable' || this.reason === 'learner' || this.reason === 'authChanged'
  }

  /** Another member may accept the request. */
  get isMemberFault(): boolean {
    return this.reason === 'unavailable' || this.reason === 'learner' || this.reason === 'noUser'
  }
}

/** Whether `error` is a failed call with this reason. */
export function failedWith(error: unknown, reason: FailureReason): boolean {
  return error instanceof GrpcError && error.reason === reason
}
