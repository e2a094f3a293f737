import { InvalidOptionsError } from '../../base/index.ts'
import { checkKeys } from './call-checks.ts'
import { SagaCompensatedError } from './errors.ts'
import type { SagaDefinition } from './saga-definition.ts'
import type { SagaPoint } from './saga-run-parts.ts'
import type { Sagas } from './sagas.ts'
import { Signal } from './signal.ts'

/** One run of a saga in which its process died. */
export interface CrashedSaga<Input = unknown> {
  readonly id: string
  readonly input: Input
  /** Where the process died, for a person: `killed after the commit of seat`. */
  readonly death: string
  /** How the saga ended. */
  readonly end: 'done' | 'compensated'
}

/** Throws when something is wrong after a run. */
export type CrashCheck<Input = unknown> = (run: CrashedSaga<Input>) => unknown

export interface EveryCrashOptions<Input> {
  /** The input of run number `run`, from 0. Give each run its own seat, so that runs don't refuse each other. */
  readonly input: (run: number) => Input
  readonly check: CrashCheck<Input>
  /** What the saga is told, by the names of its events. */
  readonly events?: Readonly<Record<string, unknown>>
  /** Cancel the saga at these moments as well. It then ends compensated, unless it had returned. Default false. */
  readonly cancel?: boolean
}

/** How a process ends at a point. One that is not killed is paused, and resumes when another has taken its saga over. */
interface Death {
  /** Whether it dies here. @param passed how many points it has passed before */
  readonly isAt: (point: SagaPoint, passed: number) => boolean
  readonly isKilled: boolean
  readonly isCancelled: boolean
}

const ALONE = 'left alone'
const WAIT_MS = 60_000
/** A runner that has not reached a point by then may never reach it. */
const LATE_MS = 2_000

/**
 * Runs a saga once for each moment at which its process can die, on your own database. Each time another runner takes the saga over and
 * finishes it, and `check` says whether your data are as they should be.
 *
 * @param input the input of every run, or a function that makes one of the run's number, so that each run has its own seat
 * @returns the number of runs
 * @throws Error with the death in its message, when `check` throws or the saga does not end
 * @example
 * test('a trip is booked whole or not at all', () =>
 *   everyCrash(bookTrip, (run) => ({ who: 'Ann', seat: run }), async ({ input, end }) => {
 *     expect(await isTaken(input.seat)).toBe(end === 'done')
 *   }))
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
  if ('define' in saga) return walk(saga, input as string, check as EveryCrashOptions<unknown>)
  if (typeof check !== 'function') throw new InvalidOptionsError('check', 'a function that looks at your data', check)
  checkKeys(options, ['events', 'cancel'])
  const inputOf = (run: number): unknown => (typeof input === 'function' ? input(run) : input)
  return walk(saga.sagas as Sagas, saga.name, { ...options, input: inputOf, check })
}

async function walk(sagas: Sagas, name: string, options: EveryCrashOptions<unknown>): Promise<number> {
  const series = `crash-${sagas.clock.wallMs().toString(36)}-${Math.floor(sagas.random() * 36 ** 4).toString(36)}`
  const points: SagaPoint[] = []
  let runs = 0
  let survived = 0
  const run = async (death: Death | undefined): Promise<void> => {
    const work = { sagas, name, id: `${series}-${runs}`, input: options.input(runs), events: options.events ?? {} }
    runs += 1
    let words = ALONE
    const onDeath = (how: string): void => {
      words = how
    }
    const ending = death === undefined ? runWhole(work, points) : crashOnce(work, death, onDeath)
    const end = await ending.catch((cause: Error) => {
      throw new Error(`when the process was ${words}, the saga did not end: ${cause.message}`, { cause })
    })
    if (death !== undefined && words === ALONE) survived += 1
    await checkRun({ id: work.id, input: work.input, death: words, end }, options.check)
  }
  await sagas.open()
  sagas.underTest.add(name)
  try {
    // The first run dies nowhere, and shows the points.
    await run(undefined)
    for (const death of points.flatMap((_, place) => deathsAt(points, place, options.cancel === true))) await run(death)
  } finally {
    sagas.underTest.delete(name)
  }
  if (survived > 0) {
    const words = `${survived} of ${runs} runs ended before the moment at which they should die, so those crashes are not tested`
    sagas.logger.warn({ saga: name }, `everyCrash: ${words}. Give each run an input that takes the way of the first`)
  }
  return runs
}

/** @param points those of the first run */
function deathsAt(points: readonly SagaPoint[], place: number, cancel: boolean): readonly Death[] {
  const point = points[place]!
  // A name may contain a part of the run's input. A step that the first run did not have is found by its place.
  const isAt = ({ step, when }: SagaPoint, passed: number): boolean =>
    when === point.when && (step === point.step || (passed === place && points.every((known) => known.step !== step)))
  const killed = { isAt, isKilled: true, isCancelled: false }
  const frozen = { isAt, isKilled: false, isCancelled: false }
  switch (point.when) {
    case 'beforeReceipt':
      return [frozen, ...(cancel ? [{ ...frozen, isCancelled: true }] : [])]
    case 'beforeCommit':
      // A process that is paused here would keep the others waiting: it has locked the saga's row.
      return [killed]
    case 'afterCommit':
      return [killed, frozen, ...(cancel ? [{ ...killed, isCancelled: true }] : [])]
  }
}

function wordsOf({ isKilled, isCancelled }: Death, point: SagaPoint): string {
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

/** @param points gets what the saga passes */
async function runWhole(work: Work, points: SagaPoint[]): Promise<CrashedSaga['end']> {
  const whole = work.sagas.another({ onPoint: (point) => void points.push(point) })
  try {
    await begin(whole, work)
    return await endOf(whole, work)
  } finally {
    await whole.close()
  }
}

/** Runs the saga in a runner that dies, and lets another one finish it. */
async function crashOnce(work: Work, death: Death, onDeath: (words: string) => void): Promise<CrashedSaga['end']> {
  const { isAt, isKilled, isCancelled } = death
  const { sagas, name, id } = work
  const [reached, thawed, taken] = [new Signal(), new Signal(), new Signal()]
  let passed = 0
  const dying = sagas.another({
    onPoint: async (point) => {
      if (reached.isFired || !isAt(point, passed++)) return
      onDeath(wordsOf(death, point))
      await dying.runner.vanish(isKilled)
      if (isCancelled) await sagas.definition(name).cancel(id, 'it was cancelled')
      reached.fire()
      if (!isKilled) await thawed.fired
      // The server rolls back what a killed process had not committed.
      else if (point.when !== 'afterCommit') throw new Error('the process was killed')
    },
  })
  const next = sagas.another({ onTaken: (saga) => saga.name === name && saga.id === id && taken.fire() })
  // A function that goes another way each time may end without reaching the point.
  const late = new Signal()
  const timer = sagas.clock.after(LATE_MS, late.fire)
  const unlessEnded = (signal: Signal): Promise<unknown> =>
    Promise.race([signal.fired, late.fired.then(() => endOf(next, work))])
  try {
    await begin(dying, work)
    await unlessEnded(reached)
    await next.start()
    // The old runner still holds its locks. It loses them when it learns that the saga is no longer its own.
    await unlessEnded(taken)
    thawed.fire()
    const end = await endOf(next, work)
    // What the old runner still does must be there when the data are checked.
    await dying.runner.ended(name, id)
    return end
  } finally {
    sagas.clock.cancel(timer)
    thawed.fire()
    await Promise.all([dying.runner.vanish(true), next.close()])
  }
}

/** Begins the saga in a new runner, and tells it its events. */
async function begin(sagas: Sagas, { name, id, input, events }: Work): Promise<void> {
  const definition = sagas.definition(name)
  await definition.begin(id, input)
  // Before the runner starts, so that the saga never has to wait.
  for (const [event, data] of Object.entries(events)) await definition.tell(id, event, data)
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
    const words = `when the process was ${run.death}, the saga ended as ${run.end}, and: ${(cause as Error).message}`
    throw new Error(words, { cause })
  }
}
