import type { Decision } from '../../protocol/index.ts'
import type { ForceStanding } from './settle.ts'

/** What an order does, for the second person who approves it. */
export interface OverrideSummary {
  /** Typed by the second person, so that nothing is approved by habit. */
  readonly words: string
  readonly reason: string
  /** Undefined for a change of the members. */
  readonly txid: string | undefined
}

/** The parameters of the orders that need a second person. Their handler has checked them. */
interface Parameters {
  readonly txid?: string
  readonly branch?: number
  readonly action?: string
  readonly mean?: string
  readonly reason?: string
  readonly node?: number
  readonly replaces?: number
  readonly force?: { readonly reason: string }
}

export function summarizeOverride(method: string, parameters: unknown): OverrideSummary {
  const { txid, branch, action, mean, node, replaces, reason, force } = parameters as Parameters
  if (method !== 'settle.force') {
    const change = `${method.replace('members.', '')} node ${node}`
    const instead = replaces === undefined ? '' : ` for node ${replaces}`
    return { words: `${change}${instead} by force`, reason: force?.reason ?? '', txid }
  }
  const how = mean === 'againstDecision' ? 'against' : 'without'
  return { words: `${action} branch ${branch} ${how} the decision`, reason: reason ?? '', txid }
}

/** The words that an operator types before a branch is ended; they name the action, so that none is confirmed by habit. */
export function confirmationPhrase(action: Decision, resource: string, standing: ForceStanding): string {
  const how =
    standing === 'against' ? ' against the decision' : standing === 'noDecision' ? ' without the decision' : ''
  return `${action} ${resource}${how}`
}

/** An order that waits, as other operators see it. */
export interface PendingApproval extends OverrideSummary {
  readonly code: string
  /** Who gave it. */
  readonly by: string
  /** How long it still waits, in ms. */
  readonly leftMs: number
}

/** The answer to `approvals`. */
export interface ApprovalsAnswer {
  readonly orders: readonly PendingApproval[]
}
