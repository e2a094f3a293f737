// `npm run models`: checks the models of the commit protocol with Spin. See docs/internals/models.md.
import { mkdtempSync, rmSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { CHECKS } from '../lab/models/checks.ts'
import type { Check } from '../lab/models/searches.ts'
import { meetNeeds } from './lib/needs.ts'
import { isExpected, type Report, Verifier } from './lib/spin.ts'

type Flags = Partial<Record<'quick' | 'slow' | 'trace' | 'json' | 'help', boolean>>

interface Result extends Omit<Check, 'isQuick'>, Report {
  readonly ok: boolean
  readonly seconds: number
  readonly trace: readonly string[] | undefined
}

const USAGE = `Usage: npm run models -- [options] [name ...]

Checks the models of the commit protocol. With names, runs only those checks, or those of the model "fleet", "deciding", "shards", "services", "keys" or "serializable".

  --quick  only the searches that CI runs
  --slow   only the other searches
  --trace  print the steps of every counterexample, not only of unexpected ones
  --json   print the results as one JSON object
  --help   print this help

Exit codes: 0 every result is as expected, 1 at least one is not, 2 the checks could not run, 130 interrupted.`

const { options, checks } = readArguments()
if (meetNeeds(['spin']).length > 0) fail('the checks need spin and a C compiler')

const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interruption.abort(signal))
// The reader has closed the pipe, as `head` does.
process.stdout.on('error', () => interruption.abort('SIGPIPE'))

const folder = mkdtempSync(join(tmpdir(), 'cdt-models-'))
try {
  process.exitCode = (await runChecks(new Verifier(folder, interruption.signal))) ? 0 : 1
} catch (error) {
  const { aborted, reason } = interruption.signal
  clearProgress()
  console.error(`models: ${aborted ? 'interrupted' : (error as Error).message}`)
  process.exitCode = aborted ? 128 + constants.signals[reason as NodeJS.Signals] : 2
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
}

function readArguments(): { options: Flags; checks: Check[] } {
  const flags = Object.fromEntries(
    ['quick', 'slow', 'trace', 'json', 'help'].map((name) => [name, { type: 'boolean' } as const]),
  )
  let parsed: { values: Flags; positionals: string[] }
  try {
    parsed = parseArgs({ options: flags, allowPositionals: true })
  } catch (error) {
    fail(`${(error as Error).message}\n\n${USAGE}`)
  }
  const { values, positionals: names } = parsed
  if (values.help) {
    console.log(USAGE)
    process.exit(0)
  }
  const available = CHECKS.filter(({ isQuick }) => (isQuick ? !values.slow : !values.quick))
  const known = new Set(available.flatMap(({ model, name }) => [model, name]))
  const unknown = names.find((name) => !known.has(name))
  if (unknown !== undefined) {
    fail(
      `no ${values.quick ? 'quick ' : values.slow ? 'slow ' : ''}check is named "${unknown}". The names are: ${[...known].join(', ')}`,
    )
  }
  const isNamed = ({ model, name }: Check): boolean =>
    names.length === 0 || names.includes(model) || names.includes(name)
  return { options: values, checks: available.filter(isNamed) }
}

/** @returns whether every result was as expected */
async function runChecks(verifier: Verifier): Promise<boolean> {
  const startMs = performance.now()
  if (!options.json) printRow('kind', 'name', 'states', 'seconds', 'result')
  const results: Result[] = []
  for (const check of checks) {
    const { model } = check
    if (model !== results.at(-1)?.model) {
      console.error(`models: compiling the verifier of the model "${model}" …`)
      // The quick searches of the small model take less time than the optimizer.
      await verifier.load(model, model === 'fleet' || !options.quick)
    }
    await verifier.compile(check)
    const result = await runCheck(verifier, check, `${results.length + 1}/${checks.length} ${check.name}`)
    results.push(result)
    if (!options.json) printResult(result)
  }
  const unexpected = results.filter(({ ok }) => !ok).length
  const seconds = secondsSince(startMs)
  if (options.json) console.log(JSON.stringify({ ok: unexpected === 0, seconds, results }, undefined, 2))
  else console.log(`\n${results.length - unexpected} of ${results.length} results as expected, in ${seconds} s`)
  return unexpected === 0
}

async function runCheck(verifier: Verifier, check: Check, label: string): Promise<Result> {
  const startMs = performance.now()
  if (process.stderr.isTTY) showProgress(label)
  const report = await verifier.search(check, (states) => showProgress(`${label}: ${count(states)} states`))
  const seconds = secondsSince(startMs)
  clearProgress()
  const ok = isExpected(check, report)
  const trace = report.result === 'violated' && (options.trace || !ok) ? await verifier.trace(check) : undefined
  const { model, kind, name, scenario, properties, expected } = check
  return { model, kind, name, scenario, properties, expected, ok, ...report, seconds, trace }
}

function printResult(result: Result): void {
  const { kind, name, states, seconds, ok, trace = [] } = result
  printRow(kind, name, count(states), seconds.toFixed(2), `${ok ? '' : 'UNEXPECTED: '}${describe(result)}`)
  for (const step of trace) console.log(`    ${step}`)
}

function describe({ kind, result, properties, property, reason }: Result): string {
  if (result === 'inconclusive') return `inconclusive: ${reason}`
  if (kind === 'reachable') return result === 'violated' ? 'reached' : 'not reached'
  if (result === 'violated') return `violates ${property!.toUpperCase()}`
  return `satisfies ${properties.toSorted().join(' ').toUpperCase()}`
}

function printRow(kind: string, name: string, states: string, seconds: string, result: string): void {
  console.log(`${kind.padEnd(10)} ${name.padEnd(33)} ${states.padStart(10)} ${seconds.padStart(8)}  ${result}`)
}

function showProgress(line: string): void {
  clearProgress()
  process.stderr.write(`models: ${line}${process.stderr.isTTY ? '' : '\n'}`)
}

function clearProgress(): void {
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K')
}

function count(number: number): string {
  return number.toLocaleString('en-US')
}

function secondsSince(startMs: number): number {
  return Math.round((performance.now() - startMs) / 10) / 100
}

function fail(message: string): never {
  console.error(`models: ${message}`)
  process.exit(2)
}
