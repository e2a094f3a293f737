import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { root } from '../../bench/lib/built.ts'
import { describeMachine } from '../../bench/lib/machine.ts'
import { enterWorkspace, leaveWorkspace, removeIdleWorkspace } from '../../src/demo/local-databases/workspace.ts'
import { install } from './installation.ts'
import { MUTANTS } from './mutants.ts'
import { commandOf, type Options } from './options.ts'
import {
  CONTROL_ATTEMPTS_MAX,
  type ControlResult,
  missedBy,
  type Results,
  type RunResult,
  verdictOfRun,
} from './results.ts'
import { type RunPlan, runScenario } from './run.ts'
import { controlsFor, RUNS, type Scenario } from './scenarios.ts'

/** The share of the time that the controls get. */
const CONTROLS_SHARE = 0.08
/** A run needs this many successes, and one more for each planned second. */
const SUCCESSES_MIN = 60
/** Without faults, only transactions that overlap can show an anomaly. */
const FAULTLESS = { successes: 500, rate: 1_000 }
/** A checkout costs as much as ten transfers, and a killed process needs a free processor to start again. */
const CHECKOUT_RATE_MAX = 20

export interface Progress {
  /** Replaced by the next line. */
  update(line: string): void
  print(line: string): void
}

/** Installs the package, and does the runs and their controls. Leaves no process, and no file outside of `out`. */
export async function collect(
  options: Options,
  out: string,
  progress: Progress,
  signal: AbortSignal,
): Promise<Results> {
  // Its watchdog cleans up even if this process is killed.
  const directory = enterWorkspace().folder()
  try {
    return await collectIn(directory, options, out, progress, signal)
  } finally {
    leaveWorkspace()
    removeIdleWorkspace()
  }
}

async function collectIn(
  directory: string,
  options: Options,
  out: string,
  progress: Progress,
  signal: AbortSignal,
): Promise<Results> {
  const { minutes, kills, rate } = options
  const [started, machine] = [new Date(), describeMachine(directory).full]
  const mutant = options.mutant === undefined ? undefined : { name: options.mutant, ...MUTANTS[options.mutant]! }
  progress.print('Packing Concordat, and installing it in a temporary project')
  const installation = await install(directory, mutant, signal)

  const chosen = RUNS.filter(({ name }) => options.runs.includes(name))
  const chosenControls = mutant === undefined ? controlsFor(chosen) : []
  const servers: Record<string, string> = {}
  const applications = minutes < 1 ? 2 : 3
  const planOf = (scenario: Scenario, share: number): RunPlan => {
    const plannedMs = scenario.hasServices ? 0 : minutes * 60_000 * share
    progress.update(`${scenario.name}: starting`)
    return {
      ...{ scenario, installation, applications, plannedMs, signal, rounds: 1 },
      rate: scenario.hasServices ? Math.min(rate, CHECKOUT_RATE_MAX) : rate,
      faultsMin: scenario.hasServices && scenario.control === undefined ? kills : 0,
      seed: options.seed + Math.max(0, RUNS.indexOf(scenario)),
      successes: SUCCESSES_MIN + Math.round(plannedMs / 1_000),
      stem: join(out, scenario.name),
      onProgress: (line) => progress.update(`${scenario.name}: ${line}`),
      onServer: (product, description) => Object.assign(servers, { [product]: description }),
    }
  }

  const runs: RunResult[] = []
  const timed = chosen.filter(({ hasServices }) => !hasServices)
  for (const scenario of chosen) {
    const run = await runScenario(planOf(scenario, (1 - CONTROLS_SHARE) / timed.length))
    progress.print(
      `${run.name}: ${verdictOfRun(run)}, with ${run.answers.ok} successes and ${run.faults.length} faults`,
    )
    runs.push(run)
  }
  const controls: ControlResult[] = []
  for (const scenario of chosenControls) {
    const control = await runControl(planOf(scenario, CONTROLS_SHARE / chosenControls.length))
    progress.print(`${control.name}: ${missedBy(control).length === 0 ? 'rejected, as it must be' : 'NOT rejected'}`)
    controls.push(control)
  }

  const { concordat, ...drivers } = installation.versions
  return {
    command: commandOf(options),
    startedAt: started.toISOString(),
    durationMs: Date.now() - started.getTime(),
    applications,
    rate,
    mutant: mutant && { name: mutant.name, mistake: mutant.mistake },
    omitted: RUNS.filter((run) => !chosen.includes(run)).map(({ name }) => name),
    versions: {
      Concordat: concordat!,
      Commit: describeCommit(),
      'SHA-256 of the tarball': installation.tarballSha256,
      ...servers,
      ...drivers,
      Machine: machine,
    },
    runs,
    controls,
  }
}

/** Whether a fault exposes a mistake depends on the timing, so a control gets several attempts. A real run gets one. */
async function runControl(plan: RunPlan): Promise<ControlResult> {
  const { faults, control } = plan.scenario
  for (let attempt = 1; ; attempt++) {
    const load = faults.length > 0 ? {} : { rate: FAULTLESS.rate, successes: FAULTLESS.successes * attempt }
    const run = await runScenario({ ...plan, ...load, seed: plan.seed + attempt - 1, rounds: attempt })
    const result = { ...run, mustFail: control!.mustFail, attempt }
    if (missedBy(result).length === 0 || run.breakdown !== undefined || attempt === CONTROL_ATTEMPTS_MAX) return result
  }
}

function describeCommit(): string {
  const git = (...args: string[]) => spawnSync('git', args, { cwd: root, encoding: 'utf8' }).stdout?.trim() ?? ''
  const commit = git('rev-parse', '--short=12', 'HEAD')
  if (commit === '') return 'unknown'
  return git('status', '--porcelain') === '' ? commit : `${commit} with uncommitted changes`
}
