import { parseArgs } from 'node:util'
import { MUTANTS } from './mutants.ts'
import { RUNS } from './scenarios.ts'

const RUN_NAMES = RUNS.map(({ name }) => name)
const DEFAULT_RATE = 400
const DEFAULT_KILLS = 300

export const USAGE = `Usage: npm run evidence -- [options]

Packs and installs Concordat, runs four workloads on PostgreSQL, MariaDB and MySQL under kills, pauses and partitions, and writes a report.

  --minutes N     the time under load, from 0 to 120 (default 12). Even with 0, each run injects each kind of fault
  --kills N       the kills of the run "services", which takes about two seconds for each in addition (default ${DEFAULT_KILLS})
  --out DIR       where report.html, results.json, the histories and the logs go (default .tmp/evidence in the repository)
  --json          print the results as JSON
  --seed N        chooses the faults and the operations, from 0 to 16777215 (default: random)
  --rate N        the most calls per second, from 10 to 10000 (default ${DEFAULT_RATE})
  --only A,B      only these runs and their controls: ${RUN_NAMES.join(', ')}
  --mutant NAME   plant a bug in the installed package, and do only the run that must find it:
                  ${Object.keys(MUTANTS).join(', ')}
  --write         put the results into docs/reference/evidence.md

Exit codes: 0 passed, 1 a violation or an inconclusive run, 2 wrong usage or a failed set-up, 130 interrupted.`

export interface Options {
  readonly minutes: number
  readonly kills: number
  readonly seed: number
  readonly rate: number
  readonly runs: readonly string[]
  readonly mutant: string | undefined
  readonly out: string | undefined
  readonly json: boolean
  readonly write: boolean
  readonly help: boolean
}

/** @throws Error that says what is wrong */
export function parseOptions(args: readonly string[], randomSeed: number): Options {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean', default: false }] as const
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: text,
      kills: text,
      seed: text,
      rate: text,
      only: text,
      mutant: text,
      out: text,
      json: flag,
      write: flag,
      help: flag,
    },
  })
  const { only, mutant, out, json, write, help } = values
  if (mutant !== undefined) oneOf('mutant', mutant, Object.keys(MUTANTS))
  const runs = only?.split(',') ?? (mutant === undefined ? RUN_NAMES : [MUTANTS[mutant]!.run])
  for (const name of runs) oneOf('only', name, RUN_NAMES)
  if (write && (only ?? mutant) !== undefined) throw new Error('--write needs a whole run, without --only and --mutant')
  if (out === '') throw new Error('--out must name a directory')
  const seed = numberOf('seed', values.seed, 0, 2 ** 24 - 1) ?? randomSeed
  if (!Number.isInteger(seed)) throw new Error(`--seed must be an integer, but it is "${values.seed}"`)
  const minutes = numberOf('minutes', values.minutes, 0, 120) ?? 12
  return {
    minutes,
    kills: numberOf('kills', values.kills, 0, 10_000) ?? DEFAULT_KILLS,
    seed,
    rate: numberOf('rate', values.rate, 10, 10_000) ?? DEFAULT_RATE,
    runs,
    mutant,
    out,
    json,
    write,
    help,
  }
}

/** The command that repeats a run with the same plan. */
export function commandOf({ minutes, kills, seed, rate, runs, mutant }: Options): string {
  const words = ['npm run evidence --', `--minutes ${minutes}`, `--seed ${seed}`]
  if (kills !== DEFAULT_KILLS) words.push(`--kills ${kills}`)
  if (rate !== DEFAULT_RATE) words.push(`--rate ${rate}`)
  if (RUN_NAMES.some((name) => !runs.includes(name))) words.push(`--only ${runs}`)
  if (mutant !== undefined) words.push(`--mutant ${mutant}`)
  return words.join(' ')
}

function oneOf(option: string, value: string, choices: readonly string[]): void {
  if (!choices.includes(value))
    throw new Error(`--${option} must be one of ${choices.join(', ')}, but it is "${value}"`)
}

function numberOf(option: string, text: string | undefined, min: number, max: number): number | undefined {
  if (text === undefined) return undefined
  if (text.trim() !== '' && Number(text) >= min && Number(text) <= max) return Number(text)
  throw new Error(`--${option} must be a number from ${min} to ${max}, but it is "${text}"`)
}
