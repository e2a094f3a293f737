import type { Clock, NodeId } from '../../../base/index.ts'
import type { ExternalConnectivity } from '../../../consensus/replica/index.ts'
import { resourceOfJoined } from '../../../protocol/index.ts'
import type { ParticipantRegistry } from '../../participants/index.ts'
import type { ResourceChecks } from './resource-checks.ts'

/**
 * How long an application's report of an unreachable member is valid. Meanwhile that member ranks lower as a leader.
 */
const REPORT_MS = 60_000
const REPORTS_MAX = 10_000

interface ReachabilityParts {
  readonly clock: Clock
  readonly checks: Pick<ResourceChecks, 'answers'>
  readonly participants: Pick<ParticipantRegistry, 'list'>
  /** How many applications and services are connected. */
  readonly clients: () => number
}

/**
 * What this coordinator can reach: databases, services and applications. The members compare these views
 * (replica/health).
 */
export class Reachability {
  readonly #parts: ReachabilityParts
  /** When each service was last seen connected. */
  readonly #connectedMs = new Map<string, number>()
  /** Keyed by the application's connection. */
  readonly #reports = new Map<string, { readonly about: NodeId; readonly atMs: number }>()

  constructor(parts: ReachabilityParts) {
    this.#parts = parts
  }

  /** An application reports that it can't connect to the leader that this coordinator named. */
  reportUnreachable(from: string, about: NodeId): void {
    this.#reports.delete(from)
    if (this.#reports.size < REPORTS_MAX) this.#reports.set(from, { about, atMs: this.#parts.clock.monotonicMs() })
  }

  now(): ExternalConnectivity {
    const { clock, checks, participants, clients } = this.#parts
    const nowMs = clock.monotonicMs()
    // Joined participants are skipped: they connect and disconnect with their application.
    for (const { name, instances } of participants.list())
      if (instances > 0 && resourceOfJoined(name) === undefined) this.#connectedMs.set(name, nowMs)
    const services = [...this.#connectedMs].map(([name, atMs]) => [name, nowMs - atMs] as const)
    const clientsMiss = new Map<NodeId, number>()
    for (const [from, { about, atMs }] of this.#reports)
      if (nowMs - atMs > REPORT_MS) this.#reports.delete(from)
      else clientsMiss.set(about, (clientsMiss.get(about) ?? 0) + 1)
    return { answers: new Map([...checks.answers(), ...services]), clients: clients(), clientsMiss }
  }
}
