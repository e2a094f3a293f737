import { type BranchId, type Gid, RecentMap, type Txid } from '../../base/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import type { HeldBranch } from '../../protocol/wire/index.ts'
import type { ParticipantStatus } from '../admin-api/index.ts'
import type { ParticipantClient, ParticipantMessage } from '../commit/index.ts'
import { isDatabaseParticipant } from './database-participants.ts'

/**
 * One process of a participant: a connection (`ParticipantSession`), or a database or URL that the coordinators call
 * (`ConfiguredInstance`).
 */
export interface Instance {
  /** @returns false if the message was not sent */
  send(message: ParticipantMessage): boolean
  /**
   * Verifies the proof of this instance's vote that an application sent. Undefined if the instance sends its votes
   * itself.
   */
  isVote?(gid: Gid, proof: string): boolean
  /** Its branches in doubt. Undefined for configured instances, which the coordinators ask directly. */
  inDoubt?(): Promise<HeldBranches>
}

/** The branches in doubt of one instance; `branches` may list only the first of `count`. */
export interface HeldBranches {
  readonly count: number
  readonly branches: readonly HeldBranch[]
  readonly unvoted?: readonly HeldBranch[] | undefined
}

/** Adds the leader's span to a message. */
type WithTrace = (message: ParticipantMessage) => ParticipantMessage

/** The instance that gets a branch's decision, and how often it was sent. */
interface Recipient {
  readonly instance: Instance
  sends: number
}

/** The maximum number of registered names. At the limit, the oldest name without a connection is evicted. */
const NAMES_MAX = 10_000
/** The maximum number of remembered recipients. The decision for any other branch goes to the next instance. */
const RECIPIENTS_MAX = 200_000
/** How often a decision is sent to one instance (about 0.5 s) before the next one is tried. */
const SENDS_MAX = 4

/**
 * The participants that get PREPARE and decisions from the coordinators, each a name with any number of instances.
 *
 * - PREPARE goes to all instances, and only the one that has the branch answers.
 * - A decision goes to the instance that voted. If that one is gone or does not acknowledge, the others get it in turn:
 *   any instance can finish a branch that voted commit.
 *
 * Nothing is stored on disk: every instance connects to every coordinator, so a new leader knows them all.
 */
export class ParticipantRegistry implements ParticipantClient {
  readonly #configured: ReadonlySet<string>
  /** By name, in the order of registration. An empty list: the name is known, but no instance is connected. */
  readonly #instances = new Map<string, Instance[]>()
  readonly #recipients = new RecentMap<string, Recipient>(RECIPIENTS_MAX)
  readonly #withTrace: WithTrace | undefined

  /** @param configured names that are known before an instance connects */
  constructor(configured: Iterable<string>, withTrace?: WithTrace) {
    this.#withTrace = withTrace
    this.#configured = new Set(configured)
  }

  /** Every known name, except those of configured databases, with the number of its instances. */
  list(): readonly ParticipantStatus[] {
    const names = new Set([...this.#configured, ...this.#instances.keys()])
    return [...names]
      .filter((name) => !isDatabaseParticipant(name))
      .sort()
      .map((name) => ({ name, instances: this.#instances.get(name)?.length ?? 0 }))
  }

  /** The instances that are connected or have a URL. */
  instancesOf(name: string): readonly Instance[] {
    return this.#instances.get(name) ?? []
  }

  knows(participant: string): boolean {
    return this.#configured.has(participant) || this.#instances.has(participant)
  }

  hasVoted(participant: string, gid: Gid, proof: string): boolean {
    // With several instances, only PREPARE finds out which one has the branch and needs the decision.
    const [only, another] = this.#instances.get(participant) ?? []
    return another === undefined && only?.isVote?.(gid, proof) === true
  }

  /** Adds an instance that has connected. */
  enter(name: string, instance: Instance): void {
    const instances = this.#instances.get(name)
    if (instances !== undefined) {
      instances.push(instance)
      return
    }
    if (this.#instances.size >= NAMES_MAX) this.#forgetName()
    this.#instances.set(name, [instance])
  }

  /** Removes an instance. Its name stays known, so that the coordinator waits for another instance or its return. */
  leave(name: string, instance: Instance): void {
    const instances = this.#instances.get(name) ?? []
    const index = instances.indexOf(instance)
    if (index >= 0) instances.splice(index, 1)
    // A joined participant's name belongs to a single run of one process and never returns, so no transaction may wait
    // for its vote.
    if (instances.length === 0 && resourceOfJoined(name) !== undefined) this.#instances.delete(name)
  }

  send(participant: string, plain: ParticipantMessage): void {
    const message = this.#withTrace?.(plain) ?? plain
    const instances = this.#instances.get(participant) ?? []
    if (message.kind === 'prepare') for (const instance of instances) instance.send(message)
    else this.#decide(instances, message)
  }

  /** Records that `instance` answered PREPARE, and therefore has the branch. */
  voted(txid: Txid, branch: BranchId, instance: Instance): void {
    this.#setRecipient(keyOf(txid, branch), { instance, sends: 0 })
  }

  acknowledged(txid: Txid, branches: readonly BranchId[]): void {
    for (const branch of branches) this.#recipients.delete(keyOf(txid, branch))
  }

  #decide(instances: Instance[], message: Extract<ParticipantMessage, { kind: 'decision' }>): void {
    const key = keyOf(message.txid, message.branch)
    const known = this.#recipients.get(key)
    if (known !== undefined && known.sends < SENDS_MAX && instances.includes(known.instance)) {
      known.sends += 1
      if (known.instance.send(message)) return
    }
    for (let tries = instances.length; tries > 0; tries--) {
      // Rotate, so that the load is spread and an instance that does not acknowledge is not chosen twice in a row.
      const instance = instances.shift()!
      instances.push(instance)
      if (tries > 1 && instance === known?.instance) continue
      if (!instance.send(message)) continue
      this.#setRecipient(key, { instance, sends: 1 })
      return
    }
  }

  #setRecipient(key: string, recipient: Recipient): void {
    this.#recipients.delete(key)
    this.#recipients.set(key, recipient)
  }

  #forgetName(): void {
    for (const [name, instances] of this.#instances) {
      if (instances.length > 0) continue
      this.#instances.delete(name)
      return
    }
  }
}

function keyOf(txid: Txid, branch: BranchId): string {
  return `${txid}/${branch}`
}
