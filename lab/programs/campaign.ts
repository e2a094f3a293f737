import { type AnyRound, formatRound, generateAnyRound } from './families.ts'
import type { Lane, Target } from './lane.ts'
import { cellName } from './matrix.ts'
import type { Check, Outcome } from './oracle.ts'
import { type Extent, type ScheduledRound, schedule } from './schedule.ts'
import { type Failure, shrink } from './shrink.ts'

export interface Plan extends Extent {
  readonly target: Target
  /** The time for shrinking each finding. */
  readonly shrinkMs: number
  /** The campaign starts no round after this many findings. */
  readonly findingsMax: number
}

/** The first violation of a check with one driver or framework, and the same hazards. */
export interface Finding {
  readonly check: Check
  readonly what: string
  readonly setup: string
  readonly program: readonly string[]
  /** The command that generates its round again. */
  readonly command: string
}

export interface Report {
  programs: number
  writes: number
  drops: number
  violations: number
  readonly outcomes: Record<Outcome, number>
  readonly findings: Finding[]
}

const PROGRAMS_SHOWN_MAX = 4

/** Spreads programs evenly over cells, runs them, and shrinks what fails. */
export class Campaign {
  readonly report: Report = {
    programs: 0,
    writes: 0,
    drops: 0,
    violations: 0,
    outcomes: { committed: 0, aborted: 0, refused: 0, escaped: 0, unknown: 0, request: 0 },
    findings: [],
  }
  readonly #plan: Plan
  readonly #kinds = new Set<string>()
  readonly #onFinding: (finding: Finding) => void

  constructor(plan: Plan, onFinding: (finding: Finding) => void = () => {}) {
    this.#plan = plan
    this.#onFinding = onFinding
  }

  /** Refusing everything would satisfy P10. A small or focused campaign may commit less by chance or by design. */
  get commitsEnough(): boolean {
    const { programs, outcomes } = this.report
    return this.#plan.only !== undefined || programs < 200 || outcomes.committed > (programs - outcomes.request) / 2
  }

  async run(lanes: readonly Lane[]): Promise<Report> {
    // Each lane begins with a range of adjacent cells, so that it loads and compiles only some of the libraries.
    const rounds = schedule(this.#plan)
    const length = Math.ceil(rounds.length / lanes.length)
    const queues = lanes.map(() => rounds.splice(0, length))
    const work = async (lane: Lane, index: number): Promise<void> => {
      while (this.#kinds.size < this.#plan.findingsMax) {
        const next = queues[index]!.shift() ?? queues.toSorted((a, b) => b.length - a.length)[0]!.pop()
        if (next === undefined) return
        await this.#runRound(lane, next)
        // An isolated hazard may have patched a library.
        if (next.only !== this.#plan.only) await lane.stopWorker()
      }
    }
    await Promise.all(lanes.map(work))
    return this.report
  }

  async #runRound(lane: Lane, scheduled: ScheduledRound): Promise<void> {
    const round = generateAnyRound(scheduled.cell, scheduled.seed, scheduled.count, scheduled)
    const { report } = this
    const { target, shrinkMs, findingsMax } = this.#plan
    const { outcomes, writes, drops, violations } = await lane.run(round, target)
    report.programs += outcomes.length
    report.writes += writes
    report.drops += drops
    report.violations += violations.length
    for (const outcome of outcomes) report.outcomes[outcome] += 1
    for (const violation of violations) {
      const hazards = round.programs[violation.program ?? -1]?.hazards ?? []
      const { cell } = round.setup
      const kinds = (hazards.length > 0 ? hazards : ['']).map(
        (each) => `${violation.check} ${'driver' in cell ? cell.driver : cell.framework} ${each}`,
      )
      if (kinds.some((kind) => this.#kinds.has(kind)) || this.#kinds.size >= findingsMax) continue
      this.#kinds.add(kinds[0]!)
      const deadlineMs = performance.now() + shrinkMs
      const shrunk = await shrink({ round, violation }, async (smaller) =>
        performance.now() < deadlineMs ? (await lane.run(smaller, target)).violations : undefined,
      )
      const finding = describe(shrunk, commandFor(scheduled))
      report.findings.push(finding)
      this.#onFinding(finding)
    }
  }
}

function commandFor({ cell, seed, count, only }: ScheduledRound): string {
  const flags = `--cell ${cellName(cell)} --seed ${seed} --count ${count}`
  return `npm run programs -- ${flags}${only === undefined ? ' --isolated 0' : ` --only ${only.join()}`}`
}

function describe({ round, violation: { check, what, program } }: Failure<AnyRound>, command: string): Finding {
  const { programs, facts } = formatRound(round)
  const shown = programs.filter((_, index) => programs.length <= PROGRAMS_SHOWN_MAX || index === program)
  if (shown.length < programs.length) facts.push(`${programs.length - shown.length} programs not shown`)
  return { check, what, setup: facts.join(', '), program: shown.flat(), command }
}

export function formatFinding({ check, what, setup, program, command }: Finding): string {
  return [`${check}: ${what}`, command, setup, ...program].join('\n  ')
}
