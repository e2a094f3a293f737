import type { Decision } from '../../protocol/index.ts'
import type { ForceStanding } from './settle.ts'

/** What an override does, as shown to the operator who approves it. */
export interface OverrideSummary {
  /** The phrase that the approver must type, so that nothing is approved by habit. */
  readonly words: string
  readonly reason: string
  /** Undefined for a membership change. */
  readonly txid: string | undefined
}

/** The parameters of the overrides that need approval. Their handler has validated them. */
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

/**
 * The phrase that an operator must type to settle a branch. It names the action, so that nothing is confirmed by habit.
 */
export function confirmationPhrase(action: Decision, resource: string, standing: ForceStanding): string {
  const how =
    standing === 'against' ? ' against the decision' : standing === 'noDecision' ? ' without the decision' : ''
  return `${action} ${resource}${how}`
}

/** An override that awaits approval, as other operators see it. */
export interface PendingApproval extends OverrideSummary {
  readonly code: string
  /** The operator who requested it. */
  readonly by: string
  /** The time until it expires. */
  readonly leftMs: number
}

/** The answer to `approvals`. */
export interface ApprovalsAnswer {
  readonly orders: readonly PendingApproval[]
}
