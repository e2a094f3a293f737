import { CLAIM_TABLE, type DatabaseRequest, DECISION_TABLE, META_TABLE } from '../databases/index.ts'

/**
 * The statements at which a scene can act. `decide` is the COMMIT of a deciding branch, `commit` that of another transaction on the
 * tables, `settle` phase two, and `batch` the cleaner's read of commit rows.
 */
export const STEPS = [
  ...(['work', 'prepare', 'insert', 'decide', 'settle', 'list'] as const),
  ...(['claim', 'state', 'lock', 'commit', 'batch', 'watermark'] as const),
] as const

export type Step = (typeof STEPS)[number]

/** `drop`: the connection breaks before the statement is carried out. `loseAnswer`: it breaks afterwards. `terminate`: as `drop`, but the server reports it. */
export type Fate = 'pass' | 'drop' | 'refuse' | 'loseAnswer' | 'terminate'

export interface Arrival {
  readonly step: Step | undefined
  /** The replica. */
  readonly from: string
  /** The server. */
  readonly at: string
}

type Place = Partial<Pick<Arrival, 'from' | 'at'>>

/** Holds one statement at its server. It is still carried out if its client has given up or died meanwhile. */
export interface Gate {
  readonly reached: Promise<Arrival>
  open(fate?: Fate): void
}

interface Rule extends Place {
  readonly step: Step
  readonly act: (arrival: Arrival) => Fate | Promise<Fate>
}

/** The rules by which a scene interferes with statements. The oldest matching rule applies. */
export class Script {
  readonly #rules = new Set<Rule>()
  readonly #gates: Gate[] = []

  /** Holds the next such statement. */
  hold(step: Step, place: Place = {}): Gate {
    let [reach, open] = [(_: Arrival): void => {}, (_: Fate): void => {}]
    const reached = new Promise<Arrival>((resolve) => {
      reach = resolve
    })
    const fate = new Promise<Fate>((resolve) => {
      open = resolve
    })
    const remove = this.#add({
      ...place,
      step,
      act: (arrival) => {
        remove()
        reach(arrival)
        return fate
      },
    })
    const gate: Gate = {
      reached,
      open: (chosen = 'pass') => {
        remove()
        open(chosen)
      },
    }
    this.#gates.push(gate)
    return gate
  }

  /** Drops every such statement, until the returned function is called. */
  dropAll(step: Step, place: Place = {}): () => void {
    return this.#add({ ...place, step, act: () => 'drop' })
  }

  clear(): void {
    this.#rules.clear()
    for (const gate of this.#gates.splice(0)) gate.open()
  }

  fateOf(arrival: Arrival): Fate | Promise<Fate> {
    for (const { step, from = arrival.from, at = arrival.at, act } of this.#rules) {
      if (step === arrival.step && from === arrival.from && at === arrival.at) return act(arrival)
    }
    return 'pass'
  }

  #add(rule: Rule): () => void {
    this.#rules.add(rule)
    return () => void this.#rules.delete(rule)
  }
}

/** @param isBranch whether the session has inserted a row since it began its transaction */
export function stepOf(request: DatabaseRequest, isBranch: boolean): Step | undefined {
  switch (request.kind) {
    case 'prepare':
    case 'settle':
    case 'list':
      return request.kind
    case 'commit':
      return isBranch ? 'decide' : 'commit'
    case 'insert':
      return request.table === DECISION_TABLE ? 'insert' : 'work'
    case 'scan':
      return request.table === DECISION_TABLE ? 'batch' : undefined
    case 'read':
      if (!request.isLocked) return request.table === META_TABLE ? 'state' : undefined
      return LOCKS[request.table]
    default:
      return undefined
  }
}

const LOCKS: Readonly<Record<string, Step>> = {
  [DECISION_TABLE]: 'lock',
  [CLAIM_TABLE]: 'claim',
  [META_TABLE]: 'watermark',
}
