/** The component that contains the point. */
export type FailpointComponent = 'coordinator' | 'raft' | 'wal' | 'client' | 'database' | 'kv' | 'service' | 'joining'

/** The required outcome when the process that reaches a point dies there. */
export const REQUIRED_OUTCOMES = {
  either: 'commit or abort, the same everywhere',
  commit: 'commit',
  abort: 'abort: no branch of it is ever committed',
  decided: 'what was decided before, in every branch',
  unharmed: 'nothing that was acknowledged is lost; each transaction has one outcome, the same everywhere',
} as const

export type RequiredOutcome = keyof typeof REQUIRED_OUTCOMES

/** A named point in the code at which tests can kill the process. */
export interface Failpoint {
  readonly component: FailpointComponent
  /** The position relative to a step, as Markdown. */
  readonly where: string
  /** The outcome of the transaction at this step; `unharmed` if the step does not belong to a single one. */
  readonly outcome: RequiredOutcome
  /** The outcome if the connection or the database server fails instead, and the process continues. */
  readonly elsewhere?: RequiredOutcome
  /** The promises of docs/internals/design.md that require this outcome. */
  readonly promises: string
  /** True for points that a starting process reaches, so that the second of two crashes can happen there. */
  readonly recovery?: true
  /** Why no other process can take over for this one. */
  readonly alone?: string
}

/** Creates the points of one component. */
export function pointsOf(
  component: FailpointComponent,
  shared: Pick<Failpoint, 'alone'> = {},
): (
  where: string,
  outcome: RequiredOutcome,
  promises: string,
  more?: Pick<Failpoint, 'recovery' | 'alone' | 'elsewhere'>,
) => Failpoint {
  return (where, outcome, promises, more = {}) => ({ component, where, outcome, promises, ...shared, ...more })
}
