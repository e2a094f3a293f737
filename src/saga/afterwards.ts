import { toError } from '../base/index.ts'
import { NotWritten } from './errors.ts'
import type { StepRow, StepState } from './journal/saga-rows.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { refusalOf } from './refusal.ts'

/** Compensates or confirms one step, and notes that in its receipt. */
export type FollowUp = (receipt: StepRow) => Promise<unknown>

/** The follow-ups that the function has named, by their receipts. */
export type FollowUps = ReadonlyMap<string, FollowUp>

/** The words for each kind, and the state of a receipt afterwards. */
interface Kind {
  readonly noun: string
  readonly verb: string
  readonly end: StepState
}

const COMPENSATION: Kind = { noun: 'compensation', verb: 'compensated', end: 'undone' }
const CONFIRMATION: Kind = { noun: 'confirmation', verb: 'confirmed', end: 'done' }
/** After so many failures of one of them a person must look. */
const FAILURES_MAX = 10

/** P7: undoes the steps backwards, each exactly once, until all succeed or a person must look. */
export async function compensate(saga: OwnedSaga, followUps: FollowUps): Promise<void> {
  await saga.refresh()
  const open = saga.receipts.all.filter(mustBeUndone).sort((a, b) => b.place - a.place)
  if (await follow(saga, open, followUps, COMPENSATION)) await saga.change('compensated', '', saga.reason)
}

/** Confirms the reservations of a saga that has returned, each exactly once, until all succeed or a person must look. */
export async function confirm(saga: OwnedSaga, followUps: FollowUps): Promise<void> {
  await saga.refresh()
  const due = saga.receipts.all.filter(({ state }) => state === 'due').sort((a, b) => a.place - b.place)
  if (await follow(saga, due, followUps, CONFIRMATION)) await saga.end()
}

/** Whether a step may have had an effect that is not undone. */
export function mustBeUndone({ hasUndo, state }: StepRow): boolean {
  return hasUndo && (state === 'done' || state === 'begun' || state === 'gaveUp')
}

/** @returns false when the saga is stuck */
async function follow(saga: OwnedSaga, rows: readonly StepRow[], followUps: FollowUps, kind: Kind): Promise<boolean> {
  const { verb } = kind
  const lost = rows.filter(({ step }) => !followUps.has(step)).map(({ step }) => step)
  if (lost.length > 0) {
    await saga.stuck(`its code no longer reaches ${lost.join(', ')}, so nothing was ${verb}; deploy code that does`)
    return false
  }
  for (const row of rows) {
    await saga.unlessClosing()
    const problem = await insist(saga, row, followUps.get(row.step)!, kind)
    if (problem === undefined) continue
    await saga.stuck(`step ${row.step} can't be ${verb}: ${problem}`)
    return false
  }
  await saga.unlessLost(rows.map((row) => ({ ...row, state: kind.end })))
  return true
}

/** @returns why a person must look */
async function insist(saga: OwnedSaga, row: StepRow, run: FollowUp, kind: Kind): Promise<string | undefined> {
  for (let failures = 1; ; failures++) {
    try {
      await run(row)
      return undefined
    } catch (thrown) {
      if (thrown instanceof NotWritten) throw thrown
      const reason = refusalOf(thrown)
      if (reason !== undefined || failures >= FAILURES_MAX) return reason ?? toError(thrown).message
      if ((await saga.isUnknown(thrown)) && saga.receipts.find(row.step)?.state === kind.end) return undefined
      await saga.pauseAfter(`the ${kind.noun} of ${row.step}`, thrown, failures)
    }
  }
}
