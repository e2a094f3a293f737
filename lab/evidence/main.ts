// `npm run evidence`: see docs/reference/evidence.md.
import { randomInt } from 'node:crypto'
import { accessSync, constants, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { root } from '../../bench/lib/built.ts'
import { replaceSection } from '../../bench/lib/page.ts'
import { toError } from '../../src/base/index.ts'
import { collect, type Progress } from './collect.ts'
import { parseOptions, USAGE } from './options.ts'
import { reportPage } from './report/page.ts'
import { readPromises } from './report/promises.ts'
import { manualSection, summaryText } from './report/summary.ts'
import { verdictOf } from './results.ts'

const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interruption.abort())

/** In a pipe, a line that a terminal would replace is printed at most this often. */
const UPDATE_MS_MIN = 10_000
let printedMs = 0

function show(line: string, isFinal: boolean): void {
  const nowMs = performance.now()
  const text = `${new Date(nowMs).toISOString().slice(11, 19)}  ${line}`
  if (process.stderr.isTTY)
    process.stderr.write(`\r\x1b[K${isFinal ? `${text}\n` : text.slice(0, process.stderr.columns - 1)}`)
  else if (isFinal || nowMs - printedMs >= UPDATE_MS_MIN) {
    printedMs = nowMs
    console.error(text)
  }
}

const progress: Progress = { update: (line) => show(line, false), print: (line) => show(line, true) }

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2), randomInt(2 ** 24))
  if (options.help) {
    console.log(USAGE)
    return 0
  }
  // npm runs scripts in the repository, and says where the user was.
  const out =
    options.out === undefined ? join(root, '.tmp/evidence') : resolve(process.env.INIT_CWD ?? '.', options.out)
  const [reportFile, resultsFile] = [join(out, 'report.html'), join(out, 'results.json')]
  mkdirSync(out, { recursive: true })
  accessSync(out, constants.W_OK)
  // An earlier report must not pass for that of a run that was interrupted.
  for (const file of [reportFile, resultsFile]) rmSync(file, { force: true })
  const promises = readPromises()

  const results = await collect(options, out, progress, interruption.signal)
  const verdict = verdictOf(results)
  const json = JSON.stringify({ verdict, ...results })
  writeFileSync(resultsFile, `${json}\n`)
  writeFileSync(reportFile, reportPage(results, promises))
  if (options.write) replaceSection(join(root, 'docs/reference/evidence.md'), 'evidence', manualSection(results))
  console.log(options.json ? json : `\n${summaryText(results)}\n\nReport: ${reportFile}`)
  return verdict === 'passed' ? 0 : 1
}

process.exitCode = await main().catch((error) => {
  const { aborted } = interruption.signal
  progress.print(aborted ? 'Interrupted. No report was written.' : `evidence: ${toError(error).message}\nSee --help.`)
  return aborted ? 130 : 2
})
