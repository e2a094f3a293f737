import type { NodeId } from '../../base/index.ts'

/** The answer to a request of the command line. */
export type AdminAnswer =
  | { readonly kind: 'result'; readonly json: string }
  | {
      readonly kind: 'refused'
      readonly code: string
      readonly message: string
      readonly retryable: boolean
      readonly leader: NodeId | undefined
    }
