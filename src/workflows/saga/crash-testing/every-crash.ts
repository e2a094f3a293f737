import { InvalidOptionsError } from '../../../base/index.ts'
import { outside } from '../../../databases/sql/index.ts'
import { checkOptionNames } from '../argument-checks.ts'
import { SagaCompensatedError } from '../errors.ts'
import type { SagaPoint } from '../runner/runner-parts.ts'
import type { SagaDefinition } from '../saga-definition.ts'
import type { Sagas } from '../sagas.ts'
import { Signal } from '../signal.ts'

/** One run of a saga with an injected crash. */
export interface CrashedSaga<Input = unknown> {
  readonly id: string
  readonly input: Input
  /** A description of the crash, such as `killed after the commit of seat`. */
  readonly death: string
  /** How the saga ended. */
  readonly end: 'done' | 'compensated'
}

/** Verifies the application's data after a run, and throws if they are wrong. */
export type CrashCheck<Input = unknown> = (run: CrashedSaga<Input>) => unknown

export interface EveryCrashOptions<Input> {
  /**
   * The input for run number `run`, counted from 0. Give each run its own data, such as its own seat, so that runs
   * don't conflict.
   */
  readonly input: (run: number) => Input
  readonly check: CrashCheck<Input>
  /** The data of the events to send to the saga, by event name. */
  readonly events?: Readonly<Record<string, unknown>>
  /**
   * Also cancel the saga at the crash points. It then ends compensated, unless its function had returned. Default
   * false.
   */
  readonly cancel?: boolean
}

/** A crash to inject. The runner is either killed, or paused until another runner has taken over its saga. */
interface Crash {
  /** Whether to crash at this point. @param passed the number of points passed so far */
  readonly isAt: (point: SagaPoint, passed: number) => boolean
  readonly isKilled: boolean
  readonly isCancelled: boolean
}

const NO_CRASH = 'left alone'
const WAIT_MS = 60_000
/** A runner that has not reached a point by then may never reach it. */
const LATE_MS = 2_000

/**
 * Runs a saga once for each point at which its process can crash, against your own database. Each time, another runner
 * takes the saga over and finishes it, and `check` verifies your data.
 *
 * @param input the input of every run, or a function that derives it from the run's number, so that each run has its
 * own data
 * @returns the number of runs
 * @throws Error that describes the crash, if `check` throws or the saga does not end
 * @example
 * import assert from 'node:assert/strict'
 * import { everyCrash } from 'concordat/testing'
 * import { bookTrip } from './trips.js'
 *
 * await everyCrash(
 *   bookTrip,
 *   (run) => ({ guest: 'Ann', seat: run }),
 *   async ({ input, end }) => {
 *     const { rowCount } = await flights.query('select from seats where id = $1', [input.seat])
 *     assert.equal(rowCount, end === 'done' ? 1 : 0)
 *   },
 * )
 */
export function everyCrash<Input>(
  saga: SagaDefinition<Input, unknown>,
  input: Input | ((run: number) => Input),
  check: CrashCheck<Input>,
  options?: Pick<EveryCrashOptions<Input>, 'events' | 'cancel'>,
): Promise<number>
/** The same for the saga with this name. */
export function everyCrash<Input>(sagas: Sagas, name: string, options: EveryCrashOptions<Input>): Promise<number>
export async function everyCrash(
  saga: Sagas | SagaDefinition<unknown, unknown>,
  input: unknown,
  check: CrashCheck | EveryCrashOptions<unknown>,
  options = {},
): Promise<number> {
  if (typeof saga !== 'object') throw new InvalidOptionsError('saga', 'what define() returned', saga)
  if ('define' in saga) return runAllCrashes(saga, input as string, check as EveryCrashOptions<unknown>)
  if (typeof check !== 'function') throw new InvalidOptionsError('check', 'a function that checks your data', check)
  checkOptionNames(options, ['events', 'cancel'])
  const inputOf = (run: number): unknown => (typeof input === 'function' ? input(run) : input)
  return runAllCrashes(saga.sagas as Sagas, saga.name, { ...options, input: inputOf, check })
}

async function runAllCrashes(sagas: Sagas, name: string, options: EveryCrashOptions<unknown>): Promise<number> {
  const series = `crash-${sagas.clock.wallMs().toString(36)}-${Math.floor(sagas.random() * 36 ** 4).toString(36)}`
  const points: SagaPoint[] = []
  let runs = 0
  let survived = 0
  const run = async (crash: Crash | undefined): Promise<void> => {
    const work = { sagas, name, id: `${series}-${runs}`, input: options.input(runs), events: options.events ?? {} }
    runs += 1
    let description = NO_CRASH
    const onCrash = (how: string): void => {
      description = how
    }
    const ending = crash === undefined ? runWithoutCrash(work, points) : crashOnce(work, crash, onCrash)
    const end = await ending.catch((cause: Error) => {
      throw new Error(`when the process was ${description}, the saga did not end: ${cause.message}`, { cause })
    })
    if (crash !== undefined && description === NO_CRASH) survived += 1
    await checkRun({ id: work.id, input: work.input, death: description, end }, options.check)
  }
  await sagas.open()
  sagas.underTest.add(name)
  try {
    // The first run does not crash. It records the crash points.
    await run(undefined)
    for (const crash of points.flatMap((_, index) => crashesAt(points, index, options.cancel === true)))
      await run(crash)
  } finally {
    sagas.underTest.delete(name)
  }
  if (survived > 0) {
    const warning = `${survived} of ${runs} runs ended before their crash point, so those crashes are not tested`
    sagas.logger.warn({ saga: name }, `everyCrash: ${warning}. Every input must follow the same code path as the first`)
  }
  return runs
}

/** @param points the crash points that the first run recorded */
function crashesAt(points: readonly SagaPoint[], index: number, cancel: boolean): readonly Crash[] {
  const point = points[index]!
  // A step's name may depend on the run's input. A step that the first run did not have is matched by its position.
  const isAt = ({ step, when }: SagaPoint, passed: number): boolean =>
    when === point.when && (step === point.step || (passed === index && points.every((known) => known.step !== step)))
  const killed = { isAt, isKilled: true, isCancelled: false }
  const frozen = { isAt, isKilled: false, isCancelled: false }
  switch (point.when) {
    case 'beforeReceipt':
      return [frozen, ...(cancel ? [{ ...frozen, isCancelled: true }] : [])]
    case 'beforeCommit':
      // Never paused here: it holds the lock on the saga's row, which would block the other runners.
      return [killed]
    case 'afterCommit':
      return [killed, frozen, ...(cancel ? [{ ...killed, isCancelled: true }] : [])]
  }
}

function describeCrash({ isKilled, isCancelled }: Crash, point: SagaPoint): string {
  const what = `${isCancelled ? 'cancelled and ' : ''}${isKilled ? 'killed' : 'frozen'}`
  return `${what} ${point.when === 'afterCommit' ? 'after' : 'before'} the commit of ${point.step}`
}

/** One saga to run. */
interface Work {
  readonly sagas: Sagas
  readonly name: string
  readonly id: string
  readonly input: unknown
  readonly events: Readonly<Record<string, unknown>>
}

/** Runs the saga without a crash. @param points receives the crash points that the saga passes */
async function runWithoutCrash(work: Work, points: SagaPoint[]): Promise<CrashedSaga['end']> {
  const whole = work.sagas.another({ onPoint: (point) => void points.push(point) })
  try {
    await begin(whole, work)
    return await endOf(whole, work)
  } finally {
    await whole.close()
  }
}

/** Runs the saga in a runner that crashes, and lets another runner finish it. */
async function crashOnce(
  work: Work,
  crash: Crash,
  onCrash: (description: string) => void,
): Promise<CrashedSaga['end']> {
  const { isAt, isKilled, isCancelled } = crash
  const { sagas, name, id } = work
  const [reached, thawed, taken] = [new Signal(), new Signal(), new Signal()]
  let passed = 0
  const dying = sagas.another({
    onPoint: async (point) => {
      if (reached.isFired || !isAt(point, passed++)) return
      onCrash(describeCrash(crash, point))
      await dying.runner.vanish(isKilled)
      // The point may be inside a step's transaction.
      if (isCancelled) await outside(() => sagas.definition(name).cancel(id, 'it was cancelled'))
      reached.fire()
      if (!isKilled) await thawed.fired
      // The server rolls back the open transaction of a killed process.
      else if (point.when !== 'afterCommit') throw new Error('the process was killed')
    },
  })
  const next = sagas.another({ onTaken: (saga) => saga.name === name && saga.id === id && taken.fire() })
  // A nondeterministic function may end without reaching the point.
  const late = new Signal()
  const timer = sagas.clock.after(LATE_MS, late.fire)
  const unlessEnded = (signal: Signal): Promise<unknown> =>
    Promise.race([signal.fired, late.fired.then(() => endOf(next, work))])
  try {
    await begin(dying, work)
    await unlessEnded(reached)
    await next.start()
    // The old runner still holds its locks. It releases them when it discovers that it was replaced.
    await unlessEnded(taken)
    thawed.fire()
    const end = await endOf(next, work)
    // Wait for the old runner, so that the check sees any late effects of it.
    await dying.runner.ended(name, id)
    return end
  } finally {
    sagas.clock.cancel(timer)
    thawed.fire()
    await Promise.all([dying.runner.vanish(true), next.close()])
  }
}

/** Begins the saga in a new runner, and sends its events. */
async function begin(sagas: Sagas, { name, id, input, events }: Work): Promise<void> {
  const definition = sagas.definition(name)
  await outside(() => definition.begin(id, input))
  // Before the runner starts, so that the saga never has to wait.
  for (const [event, data] of Object.entries(events)) await outside(() => definition.tell(id, event, data))
  await sagas.start()
}

/** Waits for the saga's end. */
async function endOf(sagas: Sagas, { name, id, input }: Work): Promise<CrashedSaga['end']> {
  try {
    await sagas.definition(name).run(id, input, { waitMs: WAIT_MS })
    return 'done'
  } catch (error) {
    if (error instanceof SagaCompensatedError) return 'compensated'
    throw error
  }
}

async function checkRun(run: CrashedSaga, check: CrashCheck): Promise<void> {
  try {
    await check(run)
  } catch (cause) {
    const message = `when the process was ${run.death}, the saga ended as ${run.end}, and: ${(cause as Error).message}`
    throw new Error(message, { cause })
  }
}
