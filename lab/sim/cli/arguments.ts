import { parseArgs } from 'node:util'
import { type Overrides, parseKeep, parseProfile } from '../faults/overrides.ts'
import { PROFILES } from '../faults/plan.ts'

/** The parsed command line. */
export type SimCommand =
  | { readonly kind: 'help' }
  | { readonly kind: 'replay'; readonly seed: number; readonly overrides: Overrides; readonly json: boolean }
  | { readonly kind: 'shrink'; readonly seed: number; readonly overrides: Overrides }
  | {
      readonly kind: 'campaign'
      readonly from: number
      readonly seeds: number
      readonly minutes: number
      readonly jobs: number | undefined
      /** The campaign stops after this many failing seeds. */
      readonly failures: number
      readonly json: boolean
      readonly shrink: boolean
      readonly overrides: Overrides
    }

const FAILURES_DEFAULT = 20

export const HELP = `Breaks a simulated fleet of coordinators, and says how.

  npm run sim -- --seed N              one run, with its trace
  npm run sim -- --seed N --shrink     the same, made as small as it still fails
  npm run sim -- --seeds N [--from M]  many runs, on all cores
  npm run sim -- --minutes M           the same, for M minutes

  --keep 3,7:120    only these faults; 7 lasts 120 ms     --jobs J      threads
  --transactions N  --applications N  --until MS          --json        for programs
  --profile P       databases; participants: key-value stores and services as well; joining: calls that join, too;
                    consensus: scenes of known mistakes in consensus; clocks: the leader's wall clock jumps;
                    logs: fleets are wiped, copied and restored, or have a twin;
                    targeted: one scene for a mistake that is rarely found; deciding: a deciding database instead of a fleet.
                    Without it, nearly half of a campaign's runs are of the first, and the rest of the others
  --no-shrink       only name the seeds that fail         --failures N  stop after N failures (20)

With --json stdout holds lines of JSON, and the last one is the result; with --seed the trace comes before it.

Exit codes: 0 all is well, 1 a run failed, 2 wrong use, 3 the campaign was too weak (a rare branch was never reached).`

/** The command line is invalid. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** @throws UsageError */
export function parseRequest(args: readonly string[]): SimCommand {
  const values = read(args)
  if (values.help === true) return { kind: 'help' }
  const overrides = overridesOf(values)
  const json = values.json ?? false
  if (values.seed !== undefined) {
    const seed = whole('--seed', values.seed)
    return values.shrink === true ? { kind: 'shrink', seed, overrides } : { kind: 'replay', seed, overrides, json }
  }
  const limited = values.seeds !== undefined || values.minutes !== undefined
  return {
    kind: 'campaign',
    from: values.from === undefined ? 1 : whole('--from', values.from),
    seeds: values.seeds === undefined ? Number.POSITIVE_INFINITY : whole('--seeds', values.seeds),
    minutes:
      values.minutes === undefined ? (limited ? Number.POSITIVE_INFINITY : 1) : positive('--minutes', values.minutes),
    jobs: values.jobs === undefined ? undefined : whole('--jobs', values.jobs),
    failures: values.failures === undefined ? FAILURES_DEFAULT : whole('--failures', values.failures),
    json,
    shrink: values['no-shrink'] !== true,
    overrides,
  }
}

function read(args: readonly string[]) {
  const text = { type: 'string' } as const
  const flag = { type: 'boolean' } as const
  try {
    return parseArgs({
      args: [...args],
      options: {
        seed: text,
        seeds: text,
        from: text,
        minutes: text,
        jobs: text,
        failures: text,
        keep: text,
        transactions: text,
        applications: text,
        until: text,
        profile: text,
        json: flag,
        shrink: flag,
        'no-shrink': flag,
        help: { ...flag, short: 'h' },
      },
    }).values
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

function overridesOf(values: ReturnType<typeof read>): Overrides {
  const { keep, transactions, applications, until, profile: named } = values
  const profile = named === undefined ? undefined : parseProfile(named)
  if (named !== undefined && profile === undefined)
    throw new UsageError(`--profile wants one of ${PROFILES.join(', ')}`)
  const kept = keep === undefined ? undefined : parseKeep(keep)
  if (keep !== undefined && kept === undefined) throw new UsageError('--keep wants ids such as 3,7:120, or none')
  return {
    profile,
    keep: kept,
    transactions: transactions === undefined ? undefined : whole('--transactions', transactions),
    applications: applications === undefined ? undefined : whole('--applications', applications),
    faultsMs: until === undefined ? undefined : whole('--until', until),
  }
}

function whole(flag: string, text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new UsageError(`${flag} wants a whole number, not ${text}`)
  return Number(text)
}

function positive(flag: string, text: string): number {
  const value = Number(text)
  if (!(value > 0)) throw new UsageError(`${flag} wants a positive number, not ${text}`)
  return value
}
