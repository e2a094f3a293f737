import { writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { spread } from '../../bench/lib/statistics.ts'
import { toError } from '../../src/base/index.ts'
import { type InjectedFault, inject } from './faults/inject.ts'
import { FAULTS, plannedFaults } from './faults/plan.ts'
import type { Answer, Call } from './journal.ts'
import type { RunResult } from './results.ts'
import { describeServer, preparedIn } from './system/databases.ts'
import { InDoubtWatch } from './system/in-doubt.ts'
import type { Services } from './system/services.ts'
import { PATIENCE_MS, System, type SystemPlan } from './system/system.ts'
import { latencyMsOf, longestGapMs, timelineOf } from './timeline.ts'
import { type Check, check, type Fact, grouped } from './workloads/checks.ts'

export interface RunPlan extends SystemPlan {
  /** The run goes on beyond `plannedMs` until it has these, and a fault of each kind `rounds` times. */
  readonly successes: number
  readonly rounds: number
  /** The same for the number of all faults. */
  readonly faultsMin: number
  onProgress(line: string): void
  onServer(product: string, description: string): void
}

/** Every replica must succeed this often after a fault. */
const CALLS_AFTER_FAULT = 5
/** Each round of faults after the first has these too. */
const EXTRA_FAULTS = {
  databases: ['kill', 'kill', 'kill', 'kill-all'],
  services: ['kill', 'kill-service'],
} as const
/** A fault can miss the commits. After this many additional faults, the run ends as inconclusive. */
const SPARE_FAULTS = 60
/** `outcome()` is asked about this many answered calls of each kind, and about all others. */
const ASKED = 40

/** Runs a workload under faults, lets the system recover, and checks the databases. @throws if the servers do not start */
export async function runScenario(plan: RunPlan): Promise<RunResult> {
  const system = new System(plan)
  try {
    await system.start()
    for (const database of system.databases) plan.onServer(database.product, await describeServer(database))
    return await measure(plan, system)
  } finally {
    await system.close()
  }
}

async function measure(plan: RunPlan, system: System): Promise<RunResult> {
  const { scenario, signal, stem } = plan
  const { applications, databases } = system
  const faults: InjectedFault[] = []
  const facts: Fact[] = []
  const watch = new InDoubtWatch(databases, system.nowMs)
  let [loadEndMs, recovered, breakdown]: [number?, Check?, string?] = []
  try {
    await attack(plan, system, faults)
    loadEndMs = system.nowMs()
    const term = (await system.fleet?.leader())?.term
    if (term !== undefined) facts.push(['Raft terms, each of which began with an election', term])
    recovered = await settle(plan, system)
    facts.push(...(system.services?.facts ?? []))
  } catch (error) {
    breakdown = toError(error).message
  }
  const durationMs = system.nowMs()
  const inDoubt = await watch.stop()
  signal.throwIfAborted()
  await system.killProcesses()

  const journal = applications.journal()
  const { calls } = journal
  writeFileSync(`${stem}.jsonl`, [...calls, ...journal.outcomes].map((each) => `${JSON.stringify(each)}\n`).join(''))
  // After a breakdown, commits may be half done for no fault of the product's, and would look like violations.
  const audit =
    recovered === undefined ? { checks: [], facts: [] } : await scenario.workload.audit(journal, databases, stem)
  const withAnswer = (answer: Answer): Call[] => calls.filter((call) => call.answer === answer)
  const count = (answer: Answer): number => withAnswer(answer).length
  const successesMs = withAnswer('ok')
    .map(({ endUs }) => endUs! / 1_000)
    .sort((a, b) => a - b)
  const errors = grouped(
    calls.flatMap(({ error }) => error ?? []),
    (error) => error,
  )
  return {
    name: scenario.name,
    title: scenario.title,
    description: scenario.description,
    seed: plan.seed,
    durationMs,
    answers: { ok: count('ok'), fail: count('fail'), unknown: count('unknown'), killed: count('killed') },
    errors: [...errors].map(([error, { length }]) => [error, length] as const).sort((a, b) => b[1] - a[1]),
    latency: spread(withAnswer('ok').map(latencyMsOf)),
    checks: recovered === undefined ? [] : [...audit.checks, recovered],
    facts: [...audit.facts, ...facts],
    faults: faults.map((fault, at) => ({
      ...fault,
      longestGapMs: longestGapMs(successesMs, fault.fromMs, faults[at + 1]?.fromMs ?? loadEndMs ?? durationMs),
    })),
    inDoubt,
    timeline: timelineOf(calls, durationMs),
    required: { successes: plan.successes, faults: scenario.faults },
    breakdown,
  }
}

/** Injects one fault after another. The next waits until calls succeed again, but not until recovery is complete. */
async function attack(plan: RunPlan, system: System, faults: InjectedFault[]): Promise<void> {
  const { scenario, seed, plannedMs, signal, successes, rounds, faultsMin } = plan
  const { applications, services } = system
  // With services, the next kill may come while earlier victims are still starting.
  const succeedAgain = () =>
    services === undefined
      ? system.until('every replica succeeds', applications.progressBy(CALLS_AFTER_FAULT))
      : system.until('a replica succeeds', applications.progressBy(1, 'some'))
  const isComplete = (): boolean =>
    scenario.faults.every((kind) => faults.filter((fault) => fault.kind === kind && fault.hasHit).length >= rounds)
  const extra = scenario.control === undefined ? EXTRA_FAULTS[services ? 'services' : 'databases'] : []
  let spare = scenario.faults.length * rounds + SPARE_FAULTS

  await succeedAgain()
  for (const fault of plannedFaults({
    seed,
    required: scenario.faults,
    extra,
    applications: plan.applications,
    plannedMs,
    // A control with plain calls prepares nothing.
    hasServices: services !== undefined && scenario.control === undefined,
  })) {
    await pause(fault.calmMs, undefined, { signal })
    if (system.nowMs() >= plannedMs && faults.length >= faultsMin && (isComplete() || spare-- === 0)) break
    faults.push(await inject({ ...fault, slot: applications.workingSlot(fault.slot) }, system))
    await succeedAgain()
    plan.onProgress(`${applications.succeeded} successes, ${faults.length} faults, the last: ${FAULTS[fault.kind]}`)
  }
  await pause(Math.max(0, plannedMs - system.nowMs()), undefined, { signal })
  await system.until(`${successes} calls have succeeded`, () => applications.succeeded >= successes)
}

/** Stops the clients, and waits for recovery. The harness neither calls `resolve()` nor ends a branch. */
async function settle({ scenario }: RunPlan, system: System): Promise<Check> {
  const { applications, databases } = system
  const listPrepared = async (): Promise<string[]> => (await Promise.all(databases.map(preparedIn))).flat()
  for (const slot of applications.slots) applications.command(slot, { kind: 'stop' })
  await system.until('the running calls have ended', () => applications.isDone)
  if (system.services !== undefined) await completeRequests(system, system.services)

  const dueMs = system.nowMs() + (scenario.control?.variant === 'no recovery' ? 0 : PATIENCE_MS)
  let left: string[]
  do {
    await pause(100, undefined, { signal: system.signal })
    left = await system.until('the databases answer', () => listPrepared().catch(() => undefined))
  } while (left.length > 0 && system.nowMs() < dueMs)

  const asked = grouped(applications.journal().calls, ({ answer }) => answer)
  const txids = [...asked].flatMap(([answer, calls]) => {
    const stride = answer === 'ok' || answer === 'fail' ? Math.ceil(calls.length / ASKED) : 1
    return calls.flatMap(({ txid }, at) => (txid !== undefined && at % stride === 0 ? txid : []))
  })
  // A prepared branch can keep the outbox from emptying, and is a violation already.
  if (left.length === 0) for (const slot of applications.slots) applications.command(slot, { kind: 'finish', txids })
  await system.until('the outcomes are known and the outbox is empty', () => applications.isDone)
  return check(
    'recovered',
    databases.length,
    left.map((branch) => `The branch ${branch} is still prepared.`),
  )
}

/** Lets one replica repeat the requests that have no result, as their clients would. Then each must have taken effect. */
async function completeRequests(system: System, services: Services): Promise<void> {
  const { applications } = system
  const { calls } = applications.journal()
  const inputsOf = (some: readonly Call[]): Set<unknown> => new Set(some.map(({ input }) => input))
  const inputs = [...inputsOf(calls).difference(inputsOf(calls.filter(({ answer }) => answer === 'ok')))]
  await system.until('the services listen', () => services.isListening)
  await services.calm()
  applications.command(0, { kind: 'complete', inputs })
  await system.until('every request has a result', () => applications.isDone)
}
