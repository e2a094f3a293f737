import type { Prng } from '../../../src/base/index.ts'
import type { Rule } from '../../../src/databases/kv/index.ts'
import { noFaults, type ServerFaults } from '../databases/index.ts'
import { HTTP_CALM, type HttpChaos } from '../participants/http-world.ts'
import type { BankDatabaseOptions } from './bank-database.ts'

/** The random choices for the bank. */
export interface BankPlan {
  readonly openingBalance: number
  readonly databases: readonly BankDatabaseOptions[]
  /** How often an administrator ends a prepared branch by hand. */
  readonly meddlings: number
  /** P6: the limit for a branch in doubt, counted from the last fault and while there is a leader, in ms. */
  readonly doubtMaxMs: number
  /** The number of accounts in each store and service. */
  readonly accounts: number
  readonly stores: readonly StorePlan[]
  readonly services: readonly ServicePlan[]
  /** The chance that an operation is an audit. */
  readonly audits: number
  readonly chaos: HttpChaos
  /** The chance that a participant dies at its vote to commit, or soon after. */
  readonly deathsAtVotes: number
  /** How long coordinators wait for an answer over HTTP, in ms. */
  readonly httpTimeoutMs: number
}

export interface StorePlan {
  readonly name: string
  readonly lockTimeoutMs: number
  readonly checkpointBytes: number
  readonly segmentBytesMax: number
  /** How long the store remembers outcomes. Default: the participant's own. */
  readonly keepMs?: number
  /** The store's constraints. An account's key contains the sum of its transfers, without the opening balance. */
  readonly rules?: readonly Rule[]
}

export interface ServicePlan {
  readonly name: string
  readonly instances: number
  readonly isHttp: boolean
  readonly lockWaitMs: number
  readonly rewriteRecords: number
  /** The chance that a call of a handler fails. */
  readonly failures: number
}

/** A bank without stores and services. */
const DATABASES_ALONE = {
  // It is long, because a lost session is noticed late.
  doubtMaxMs: 30_000,
  accounts: 0,
  stores: [],
  services: [],
  audits: 0,
  chaos: HTTP_CALM,
  deathsAtVotes: 0,
  httpTimeoutMs: 0,
} as const

const NAMES = ['flights', 'hotels', 'payments']

/** Draws two or three databases, rarely all of one kind. They have few accounts, so that transactions conflict. */
export function drawBank(random: Prng): BankPlan {
  const count = random.between(2, 3)
  const accounts = random.pick([5, 40, 200])
  const openingBalance = 100
  const witness = random.chance(0.7)
  const engines = random.pick<readonly ('postgres' | 'mariadb')[]>([
    ['postgres', 'mariadb', 'postgres'],
    ['mariadb', 'postgres', 'mariadb'],
    ['postgres', 'mariadb', 'postgres'],
    ['postgres', 'postgres', 'postgres'],
    ['mariadb', 'mariadb', 'mariadb'],
  ])
  const databases = NAMES.slice(0, count).map((name, index) => {
    const [preparedMax, lockTimeoutMs] = [random.pick([64, 64, 3]), random.pick([0, 300, 2_000])]
    skipDraw(random)
    const host = `127.0.2.${index + 1}`
    return { name, host, engine: engines[index]!, accounts, openingBalance, preparedMax, lockTimeoutMs, witness }
  })
  return { ...DATABASES_ALONE, openingBalance, databases, meddlings: random.chance(0.15) ? random.between(1, 20) : 0 }
}

/** An earlier version drew a database's driver here. Drawing a number keeps the later choices of each seed. */
export function skipDraw(random: Prng): void {
  random.chance(0.3)
}

/** One PostgreSQL and one MariaDB that can prove every outcome, without an administrator who ends branches. */
export function calmBank(): BankPlan {
  const shared = { accounts: 40, openingBalance: 100, preparedMax: 64, lockTimeoutMs: 300, witness: true } as const
  const databases = (['postgres', 'mariadb'] as const).map((engine, index) => ({
    ...shared,
    name: NAMES[index]!,
    host: `127.0.2.${index + 1}`,
    engine,
  }))
  return { ...DATABASES_ALONE, openingBalance: shared.openingBalance, databases, meddlings: 0 }
}

/** Draws the faults of one server, for as long as there are faults. Most runs have only some kinds. */
export function drawServerFaults(random: Prng): ServerFaults {
  const sometimes = (chances: readonly number[]): number => (random.chance(0.4) ? random.pick(chances) : 0)
  return {
    ...noFaults(),
    slowChance: sometimes([0.01, 0.05]),
    slowMs: [1, random.pick([20, 200, 2_000])],
    loseRequestChance: sometimes([0.002, 0.02]),
    loseAnswerChance: sometimes([0.002, 0.02]),
    terminateChance: sometimes([0.002, 0.01]),
    refuseChance: sometimes([0.02, 0.2]),
    settleMs: random.chance(0.3) ? [0, random.pick([5, 100, 1_000])] : [0, 0],
  }
}
