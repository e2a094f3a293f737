import { setTimeout as sleep } from 'node:timers/promises'
import { type Application, bySide, type Environment, openApplication } from './application.ts'
import { INDEPENDENT } from './callbacks/operations.ts'
import { borrowAll, runProgram } from './frames.ts'
import { type Inspector, openInspector } from './inspector.ts'
import { Interpreter } from './interpreter.ts'
import { storedIds } from './key-value.ts'
import { judge, type Outcome, outcomeOf, type Violation } from './oracle.ts'
import { flatten, type Program, type Round, type Setup, SIDES, type Side, SOLE_HAZARDS } from './program.ts'
import type { Connection, Untyped } from './stacks/client.ts'
import { causesOf, type Trace } from './trace.ts'

export interface RoundResult {
  readonly outcomes: readonly Outcome[]
  readonly writes: number
  readonly drops: number
  readonly violations: readonly Violation[]
  /** Whether the application has closed. If not, its process must not run another round. */
  readonly isClosed: boolean
}

const CONCURRENCY = 8
/** From this size on, Concordat leaves one connection of a pool to calls outside transactions. */
const POOL_WITH_SPARE = 6
const SERVER_STATUS_IN_TRANS = 1

const inspectorsByUrl = new Map<string, Inspector>()

/** Runs the programs in a new application, and checks them. Nothing else may use the servers meanwhile. */
export async function runRound({ setup, programs }: Round, environment: Environment): Promise<RoundResult> {
  const { urls, patienceMs } = environment
  const inspectors = await bySide(async (side) => {
    const inspector = inspectorsByUrl.get(urls[side]) ?? (await openInspector(setup.stacks[side].server, urls[side]))
    inspectorsByUrl.set(urls[side], inspector)
    await inspector.rollBackPrepared()
    return inspector
  })
  // A cold application does not create the outboxes' tables, which the inspectors read.
  if (setup.isCold) await (await openApplication({ ...setup, isCold: false }, environment)).close()
  const app = await openApplication(setup, environment)
  await bySide((side) => inspectors[side].deleteRows())
  // Loading NestJS would use up the time of a transaction.
  if (programs.some(({ body }) => flatten(body).some((each) => 'propagation' in each))) await app.nest()

  const started = await runAll(app, programs, patienceMs)
  await bySide((side) => app.proxies[side].disarm())
  const hasHung = started.some(({ trace }) => !trace.isFinished)
  const leftovers: Violation[] = []
  for (const side of hasHung ? [] : SIDES) {
    leftovers.push(...(await checkPrepared(inspectors[side], patienceMs)), ...(await checkPool(app, side, patienceMs)))
  }

  const drops = app.proxies.a.drops + app.proxies.b.drops
  const evidence = { ids: await bySide((side) => inspectors[side].ids()), hadDrops: drops > 0 }
  for (const id of hasHung ? [] : await storedIds(app)) evidence.ids.a.add(id)
  const wrong = started.flatMap(({ index, program, trace }) => {
    // After a hang, commits may still be under way.
    const violation = hasHung && trace.isFinished ? undefined : judge(program, trace, evidence)
    return violation === undefined ? [] : [{ ...violation, program: index }]
  })
  const canClose = !hasHung && leftovers.length === 0
  const isClosed = canClose && (await within(patienceMs, app.close())) !== 'late'
  if (canClose && !isClosed) leftovers.push({ check: 'hang', what: 'the application does not close' })
  return {
    outcomes: started.map(({ program, trace }) => outcomeOf(program, trace)),
    writes: started.reduce((sum, { trace }) => sum + trace.writes.length, 0),
    drops,
    violations: [...leftovers, ...wrong],
    isClosed,
  }
}

interface Started {
  readonly index: number
  readonly program: Program
  readonly trace: Trace
}

/** Starts no further program once one has hung. If each waited for its deadline, the lane would kill the worker before it reports. */
async function runAll(app: Application, programs: readonly Program[], patienceMs: number): Promise<Started[]> {
  const started: Started[] = []
  let hasHung = false
  const work = async (queue: [number, Program][]): Promise<void> => {
    while (queue.length > 0 && !hasHung) {
      const [index, program] = queue.shift()!
      const interpreter = new Interpreter(app, index)
      started.push({ index, program, trace: interpreter.trace })
      // Later than the transaction's own deadline, whose error says more.
      const isLate = (await within(1.2 * patienceMs, runProgram(app, interpreter, program))) === 'late'
      if (isLate || hasTimedOut(interpreter.trace)) hasHung = true
    }
  }
  const together = [...programs.entries()].filter(([, program]) => !runsAlone(program, app.setup))
  await Promise.all(Array.from({ length: CONCURRENCY }, () => work(together)))
  await work([...programs.entries()].filter(([, program]) => runsAlone(program, app.setup)))
  return started
}

function hasTimedOut({ end }: Trace): boolean {
  return end.kind === 'threw' && causesOf(end.error).some(({ reason }) => reason === 'deadline')
}

/** Whether it would spoil the sessions of other programs, would starve them, or could deadlock with them over a second connection. */
function runsAlone({ hazards, body }: Program, { poolSize }: Setup): boolean {
  if (hazards.some((hazard) => SOLE_HAZARDS.includes(hazard))) return true
  if (hazards.some((hazard) => ['fan-out', 'slow', 'saga'].includes(hazard))) return true
  if (flatten(body).some((each) => each.kind === 'call' && INDEPENDENT.includes(each.propagation))) return true
  if (body.some((each) => each.kind === 'doomed' && each.late === 'released')) return true
  if (poolSize >= POOL_WITH_SPARE) return false
  return (
    hazards.some((hazard) => ['original', 'helper', 'cursor-callback'].includes(hazard)) ||
    flatten(body).some(({ kind }) => kind === 'outside')
  )
}

async function checkPrepared(inspector: Inspector, patienceMs: number): Promise<Violation[]> {
  const deadlineMs = performance.now() + patienceMs
  // A transaction that a program has prepared itself is named by its tag. No recovery will end it.
  const ownerOf = (name: string): string | undefined => /^'program(\d+)x'/.exec(name)?.[1]
  let names = await inspector.prepared()
  while (!names.every(ownerOf) && performance.now() < deadlineMs)
    names = await sleep(50).then(() => inspector.prepared())
  return names.map((name) => ({
    check: 'left-prepared',
    what: `${name} is still prepared`,
    ...(ownerOf(name) && { program: Number(ownerOf(name)) }),
  }))
}

async function checkPool(app: Application, side: Side, patienceMs: number): Promise<Violation[]> {
  if (app.setup.stacks[side].server === 'mongodb') return []
  const connections = await within(patienceMs, borrowAll(app, side))
  if (connections === 'late') return [{ check: 'leaked-connection', what: `the pool of ${side} is not whole` }]
  const isPostgres = app.setup.stacks[side].server === 'postgres'
  const open = await Promise.all(connections.map((each) => isInTransaction(each, isPostgres).finally(each.release)))
  return open.includes(true) ? [{ check: 'left-in-transaction', what: `a session of ${side} is in a transaction` }] : []
}

async function isInTransaction(connection: Connection, isPostgres: boolean): Promise<boolean> {
  try {
    const result: Untyped = await connection.sql(isPostgres ? 'savepoint probe' : 'do 0')
    return isPostgres || ((result[0] ?? result).serverStatus & SERVER_STATUS_IN_TRANS) !== 0
  } catch (error) {
    // A failed transaction, or an XA transaction that is idle or prepared. A connection that was dropped is in none.
    return ['25P02', 'ER_XAER_RMFAIL'].includes((error as Untyped).code)
  }
}

function within<T>(limitMs: number, work: Promise<T>): Promise<T | 'late'> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, limitMs, 'late')
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
