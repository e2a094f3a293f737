import type { Prng } from '../../../src/base/index.ts'
import type { Engine } from '../databases/index.ts'
import { HTTP_CALM } from '../participants/http-world.ts'
import { type BankPlan, type ServicePlan, type StorePlan, skipDraw } from './bank-plan.ts'

/**
 * A service that is called at its URL may vote early and die between its handler and its journal. After its restart it
 * does not know how much time the branch had left, so it keeps the branch for 40 s, in case a coordinator asks for the
 * vote.
 */
const IN_DOUBT_MS_MAX = 60_000

/** Draws at least one store, and usually also a database and a service of each kind. */
export function drawMixed(random: Prng): BankPlan {
  const accounts = random.pick([3, 8, 20])
  const openingBalance = 100
  const database = (name: string, number: number, engine: Engine) => {
    const lockTimeoutMs = random.pick([300, 2_000])
    skipDraw(random)
    const host = `127.0.2.${number}`
    return { name, host, engine, accounts, openingBalance, preparedMax: 64, lockTimeoutMs, witness: true }
  }
  const databases = [database('flights', 1, 'postgres'), database('hotels', 2, 'mariadb')]
  const store = (name: string): StorePlan => ({
    name,
    lockTimeoutMs: random.pick([300, 2_000]),
    checkpointBytes: random.pick([400, 4_000, 8 * 1024 * 1024]),
    segmentBytesMax: random.pick([16, 64]) * 1024,
  })
  const service = (name: string, isHttp: boolean): ServicePlan => ({
    name,
    isHttp,
    instances: random.between(1, 2),
    lockWaitMs: random.pick([200, 1_500]),
    rewriteRecords: random.pick([10, 60, 20_000]),
    failures: 0.02,
  })
  const stores = [store('seats'), store('meals')]
  const services = [service('cards', false), service('points', true)]
  const sometimes = (chances: readonly number[]): number => (random.chance(0.4) ? random.pick(chances) : 0)
  return {
    openingBalance,
    databases: databases.filter(() => random.chance(0.85)),
    meddlings: 0,
    doubtMaxMs: IN_DOUBT_MS_MAX,
    accounts,
    stores: random.chance(0.4) ? stores : stores.slice(0, 1),
    services: services.filter(() => random.chance(0.8)),
    audits: random.pick([0.04, 0.12]),
    deathsAtVotes: random.pick([0, 0.03, 0.15]),
    chaos: {
      requestLost: sometimes([0.01, 0.1]),
      answerLost: sometimes([0.01, 0.1]),
      badGateway: sometimes([0.01, 0.1]),
      twice: sometimes([0.05, 0.3]),
    },
    httpTimeoutMs: random.pick([300, 1_000, 5_000]),
  }
}

/**
 * One place of each kind, services with two instances, and no process that exits by itself. Votes to abort are
 * frequent, because services fail, and half of the store's accounts may only give back what they have received.
 */
export function calmMixed(): BankPlan {
  const [accounts, openingBalance, lockWaitMs] = [10, 100, 300]
  const flights = {
    name: 'flights',
    host: '127.0.2.1',
    engine: 'postgres',
    accounts,
    openingBalance,
    preparedMax: 64,
    lockTimeoutMs: lockWaitMs,
    witness: true,
  } as const
  const rules = [1, 2, 3, 4, 5].map((account) => ({ kind: 'notBelowZero' as const, prefix: `account/${account}` }))
  const limits = { lockTimeoutMs: lockWaitMs, checkpointBytes: 2_000, segmentBytesMax: 16 * 1024 }
  const seats = { name: 'seats', ...limits, keepMs: 2_000, rules }
  const service = { instances: 2, lockWaitMs, rewriteRecords: 60, failures: 0.1 }
  return {
    openingBalance,
    databases: [flights],
    meddlings: 0,
    doubtMaxMs: IN_DOUBT_MS_MAX,
    accounts,
    stores: [seats],
    services: [
      { ...service, name: 'cards', isHttp: false },
      { ...service, name: 'points', isHttp: true },
    ],
    audits: 0,
    deathsAtVotes: 0,
    chaos: HTTP_CALM,
    httpTimeoutMs: 1_000,
  }
}
