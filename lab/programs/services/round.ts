import { setTimeout as sleep } from 'node:timers/promises'
import type { Environment } from '../application.ts'
import { SqlInspector } from '../inspector.ts'
import type { SqlServer } from '../matrix.ts'
import { type Evidence, judge, outcomeOf, type Violation } from '../oracle.ts'
import { countWarnings } from '../process-warnings.ts'
import { type Program, SIDES, type Side } from '../program.ts'
import type { RoundResult } from '../round.ts'
import type { Untyped } from '../stacks/client.ts'
import { type Deployment, deploy } from './deployment.ts'
import { ServiceInterpreter } from './interpreter.ts'
import type { ServiceRound } from './program.ts'

const CONCURRENCY = 3
/** To the oracle, a program with services is one transaction, whose calls are like nested transactions. */
const TRANSACTION: Program = { frame: { kind: 'transaction' }, attempts: 2, fault: undefined, hazards: [], body: [] }

const UNPREPARED = `
  drop table if exists unprepared;
  create table unprepared (id int);
  create or replace function fail() returns trigger language plpgsql as $$ begin raise serialization_failure; end $$;
  create constraint trigger fail after insert on unprepared initially deferred for each row execute function fail()`

const OUTBOX = 'concordat_services_outbox'

const DIALECTS = {
  postgres: { tables: ['bookings'], open: "select from pg_stat_activity where state like 'idle in transaction%'" },
  mysql: { tables: ['bookings', 'myisam_rows', 'myisam_source'], open: 'select 1 from information_schema.innodb_trx' },
}

/** Runs the programs in a new deployment, and checks them. Nothing else may use the servers meanwhile. */
export async function runServiceRound(round: ServiceRound, environment: Environment): Promise<RoundResult> {
  const { urls, patienceMs } = environment
  const serverOf = (side: Side): SqlServer => round.setup.stacks[side].server as SqlServer
  const dialectOf = (side: Side) => DIALECTS[serverOf(side) === 'postgres' ? 'postgres' : 'mysql']
  const inspectors = await Promise.all(SIDES.map((side) => SqlInspector.open(serverOf(side), urls[side])))
  for (const inspector of inspectors) await inspector.rollBackPrepared()
  const deployment = await deploy(round, environment)
  const query = async (side: Side, sql: string): Promise<Untyped[]> => {
    const result: Untyped = await deployment.databases[side].original.sql(sql)
    return result.rows ?? result[0]
  }
  await query('b', UNPREPARED)
  for (const side of SIDES)
    for (const table of dialectOf(side).tables) await query(side, `delete from ${table} where id > 0`)
  if (deployment.outbox !== undefined) await query('b', `delete from ${OUTBOX}`)

  const started = await runAll(round, deployment, patienceMs)
  const idsIn = async (side: Side): Promise<Set<number>> => {
    const selects = dialectOf(side).tables.map((table) => `select id from ${table}`)
    if (side === 'b' && deployment.outbox !== undefined) selects.push(`select topic::int from ${OUTBOX}`)
    return new Set((await query(side, selects.join(' union '))).map(({ id }) => id))
  }
  // A write that began after the tables were read cannot be judged.
  const judgeAll = async (): Promise<Violation[]> => {
    for (;;) {
      const count = writesOf(started)
      if (!(await eventually(patienceMs, () => started.every(({ running }) => running === 0))))
        return [{ check: 'hang', what: 'a write has not ended' }]
      const evidence = { ids: { a: await idsIn('a'), b: await idsIn('b') }, hadDrops: false }
      if (count !== writesOf(started)) continue
      return started.flatMap((each, program) => {
        const violation = judgeProgram(each, evidence)
        return violation === undefined ? [] : [{ ...violation, program }]
      })
    }
  }
  const nothingPrepared = async (): Promise<boolean> =>
    [...deployment.ownServices.values()].every((service) => service.isIdle()) &&
    (await Promise.all(inspectors.map((each) => each.prepared()))).flat().length === 0
  const nothingOpen = async (): Promise<boolean> =>
    deployment.services.every(({ openCount }) => openCount === 0) &&
    (await Promise.all(SIDES.map((side) => query(side, dialectOf(side).open)))).flat().length === 0

  // A service that the commit request does not name needs a second to learn the outcome, so a failed round does not wait for that.
  const violations = (await eventually(patienceMs, nothingPrepared)) ? await judgeAll() : []
  if (violations.length === 0) {
    if (!(await eventually(patienceMs, nothingOpen)))
      violations.push({ check: 'left-in-transaction', what: 'a call or a session is still open' })
    if (await eventually(patienceMs, nothingPrepared)) violations.push(...(await judgeAll()))
    else violations.push({ check: 'left-prepared', what: 'a branch is still prepared' })
  }
  for (const [program, each] of violations.length === 0 ? started.entries() : []) {
    const missing = await missingWarning(each, deployment)
    if (missing !== undefined)
      violations.push({ check: 'missing-warning', what: `no warning says "${missing}"`, program })
  }
  for (const inspector of inspectors) await inspector.close()
  const isClosed = await endsWithin(patienceMs, deployment.close())
  if (!isClosed) violations.push({ check: 'leaked-connection', what: 'a pool or a service does not close' })
  const outcomes = started.map(({ trace }) => outcomeOf(TRANSACTION, trace))
  return { outcomes, writes: writesOf(started), drops: 0, violations, isClosed }
}

/** Starts no further program once one has hung. */
async function runAll({ programs }: ServiceRound, deployment: Deployment, patienceMs: number) {
  const started: ServiceInterpreter[] = []
  let hasHung = false
  const work = async (): Promise<void> => {
    while (started.length < programs.length && !hasHung) {
      const interpreter = new ServiceInterpreter(deployment)
      const program = programs[started.push(interpreter) - 1]!
      if (!(await endsWithin(1.2 * patienceMs, interpreter.run(program)))) hasHung = true
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work))
  return started
}

function judgeProgram({ trace, scopes, hooks }: ServiceInterpreter, evidence: Evidence): Violation | undefined {
  const found = judge(TRANSACTION, trace, evidence)
  if (found !== undefined) return found
  const final = scopes.find(
    ({ attempt, mustNotRetry }) => mustNotRetry !== undefined && attempt !== trace.attempts.at(-1),
  )
  if (final !== undefined) return { check: 'ignored-failure', what: `it was retried after ${final.mustNotRetry}` }
  const named: string[] | undefined = trace.end.kind === 'threw' ? (trace.end.error as Untyped)?.named : undefined
  const omitted = scopes.find(({ mustBeNamed }) => mustBeNamed !== undefined && named?.includes(mustBeNamed) === false)
  if (omitted !== undefined) return { check: 'surviving-write', what: `the error omits ${omitted.mustBeNamed}` }
  const committed = scopes.filter(({ attempt }) => trace.end.kind === 'returned' && attempt === trace.attempts.at(-1))
  const reason = committed.find(({ isKept, mustFail }) => isKept && mustFail !== undefined)?.mustFail
  if (reason !== undefined) return { check: 'ignored-failure', what: `it committed after ${reason}` }
  if (committed.some(({ isKept, calls }) => !isKept && !calls.some(({ mayFail }) => mayFail)))
    return { check: 'needless-abort', what: 'an optional call should have succeeded' }
  const wrong = hooks.find(
    ({ scope, after }) => (after === 'afterCommit') !== (committed.includes(scope) && scope.isKept),
  )
  if (wrong === undefined || outcomeOf(TRANSACTION, trace) === 'unknown') return undefined
  const check = wrong.after === 'afterCommit' ? 'surviving-write' : 'lost-write'
  return { check, what: `a hook of ${wrong.after}() ran after the opposite outcome` }
}

/** Call it when all branches have ended. */
async function missingWarning(interpreter: ServiceInterpreter, { warnings }: Deployment): Promise<string | undefined> {
  const { scopes, txids, processWarnings } = interpreter
  for (const pattern of processWarnings) if ((await countWarnings(pattern)) === 0) return pattern.source
  return scopes
    .flatMap(({ attempt, mustWarnOf }) => {
      const logged = warnings.filter((line) => line.includes(txids.get(attempt)!))
      return mustWarnOf.filter((text) => !logged.some((line) => line.includes(text)))
    })
    .at(0)
}

function writesOf(started: readonly ServiceInterpreter[]): number {
  return started.reduce((sum, { trace }) => sum + trace.writes.length, 0)
}

function endsWithin(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  return Promise.race([work.then(() => true), sleep(limitMs, false, { ref: false })])
}

async function eventually(limitMs: number, holds: () => boolean | Promise<boolean>): Promise<boolean> {
  const deadlineMs = performance.now() + limitMs
  // InnoDB refreshes its list of transactions only if nobody has read it for 100 ms.
  for (let pauseMs = 10; !(await holds()); pauseMs = Math.min(2 * pauseMs, 120)) {
    if (performance.now() > deadlineMs) return false
    await sleep(pauseMs)
  }
  return true
}
