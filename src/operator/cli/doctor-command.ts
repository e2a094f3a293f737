import type { Command } from 'commander'
import { bold, cyan, dim, green, printLine, red, yellow } from '../../base/terminal.ts'
import type { DoctorOptions, DoctorReport, Finding, Level } from '../doctor/index.ts'
import { addDecidingOptions, type DecidingFlags, withDeployment } from './deciding-database/options.ts'
import { ExitCode } from './exit-code.ts'
import { wholeNumber } from './flag-values.ts'
import { printJson } from './output.ts'

interface DoctorFlags extends DecidingFlags {
  readonly config?: string
}

const MARKS: Readonly<Record<Level, string>> = { ok: 'ok     ', warning: 'WARNING', error: 'ERROR  ' }
/** As wide as a mark and the spaces around it. */
const INDENT = ' '.repeat(9)
const WIDTH_DEFAULT = 100

/** `concordat doctor`: finds problems of a fleet and its databases, and says how to fix them. */
export function addDoctorCommand(program: Command): void {
  const doctor = program
    .command('doctor')
    .description('check databases, coordinators and this machine, and say how to fix problems; changes nothing')
    .option(
      '--config <file>',
      "YAML configuration of a coordinator or key-value store; run this on that process's machine",
    )
    .option('--timeout <ms>', 'how long to wait for each coordinator, member of etcd or database', wholeNumber, 3_000)
    .option('--quiet', 'print only warnings and errors')
    .option('--json', 'print one line of JSON')
  addDecidingOptions(doctor).action(async (flags: DoctorFlags) => {
    const { config, decideIn, timeout, json, quiet } = flags
    if (config === undefined && decideIn === undefined) doctor.error('error: give --config <file> or --decide-in <url>')
    const diagnosis = await (config === undefined ? examineDatabases(flags) : examine(config, { timeoutMs: timeout }))
    if (json) printJson(diagnosis)
    else print(diagnosis, quiet === true)
    if (!diagnosis.ok) process.exitCode = ExitCode.failed
  })
}

async function examineDatabases(flags: DecidingFlags): Promise<DoctorReport> {
  const { diagnoseDecidingDatabase } = await import('../doctor/index.ts')
  return withDeployment(flags, diagnoseDecidingDatabase)
}

async function examine(file: string, options: DoctorOptions): Promise<DoctorReport> {
  const [{ runDoctor, diagnoseKeyValue }, { configKeys, loadConfig, loadConfigAs }] = await Promise.all([
    import('../doctor/index.ts'),
    import('../../coordinator/config/index.ts'),
  ])
  // Only a participant's configuration has the key `coordinators`; a coordinator's has `members`.
  if (!configKeys(file).includes('coordinators')) return runDoctor(loadConfig(file), options)
  const { kvConfigSchema } = await import('../../participant/index.ts')
  return diagnoseKeyValue(loadConfigAs(kvConfigSchema, file), options)
}

function print({ findings, counts }: DoctorReport, isQuiet: boolean): void {
  const shown = isQuiet ? findings.filter(({ level }) => level !== 'ok') : findings
  let subject: string | undefined
  for (const finding of shown) {
    if (finding.subject !== subject) printLine(bold(finding.subject))
    subject = finding.subject
    printFinding(finding)
  }
  if (shown.length > 0) printLine('')
  const { ok, warning, error } = counts
  const summary = `${ok} ok, ${warning} ${warning === 1 ? 'warning' : 'warnings'}, ${error} ${error === 1 ? 'error' : 'errors'}`
  printLine(error > 0 ? red(summary) : warning > 0 ? yellow(summary) : green(summary))
}

function printFinding({ level, what, message, advice, txids = [] }: Finding): void {
  const lines = wrap(`${message} [${what}]`)
  printLine(INDENT.slice(7), mark(level), ` ${lines[0] ?? ''}`)
  for (const line of lines.slice(1)) printLine(`${INDENT} ${line}`)
  if (level !== 'ok' && !txids.every((txid) => message.includes(txid)))
    for (const txid of txids) printLine(`${INDENT}   ${txid}`)
  if (advice === undefined) return
  const [first, ...rest] = wrap(`→ ${advice}`)
  printLine(`${INDENT} `, cyan(first ?? ''))
  for (const line of rest) printLine(`${INDENT}   `, cyan(line))
}

function mark(level: Level) {
  const colour = { ok: dim, warning: yellow, error: red }[level]
  return colour(MARKS[level])
}

/** Wraps text to the terminal's width. */
function wrap(text: string): readonly string[] {
  const width = Math.max(40, (process.stdout.columns ?? WIDTH_DEFAULT) - INDENT.length - 4)
  const lines: string[] = []
  for (const word of text.split(/\s+/)) {
    const line = lines.at(-1)
    if (line !== undefined && line.length + 1 + word.length <= width) lines[lines.length - 1] = `${line} ${word}`
    else lines.push(word)
  }
  return lines
}
