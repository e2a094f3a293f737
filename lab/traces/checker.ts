import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { modelOptions, readReport } from '../../scripts/lib/spin.ts'
import { describeEvent, type Trace } from './trace.ts'
import { type Window, windowsOf } from './windows.ts'

const SCENARIOS = modelOptions('deciding').scenario

const MODEL = fileURLToPath(new URL('../models/deciding/', import.meta.url))
const WRAPPER = fileURLToPath(new URL('trace.pml', import.meta.url))
/** The format, and the first argument. */
const PRINTF = /\bprintf\("(.*?)\\n"(?:, (\w+))?[^)]*\)/g
/** A cell of the table in trace.pml. */
const ALLOWED = -1

/** Asks Spin whether the model of a deciding database has a behavior that matches a trace. */
export class Checker {
  /** What the steps of the model itself print, with `%d` for the number of a database or of the tables. */
  readonly steps = new Set<string>()
  readonly #folder: string
  /** The column of each sentence. */
  readonly #columns = new Map<string, number>()
  /** The design, with one history and its cleanup. The search `restored-participant` proves P1, P8 and P9 for these behaviors. */
  readonly #env = {
    MODEL_VARIANT: '0',
    MODEL_SCENARIO: String(SCENARIOS.get('clean-up')! + SCENARIOS.get('early-watermark')!),
    MODEL_CHECKED: '0',
  }

  /** Compiles the verifier in `folder`. */
  constructor(folder: string) {
    this.#folder = folder
    const model = readdirSync(MODEL).filter((name) => name.endsWith('.pml'))
    for (const path of [...model.map((name) => join(MODEL, name)), WRAPPER]) {
      const source = readFileSync(path, 'utf8').replaceAll(PRINTF, (_, format: string, argument = '0') => {
        if (path !== WRAPPER) this.steps.add(format)
        return `argument = ${argument}; c_code { take(${this.#addColumns(format)} + now.argument); }`
      })
      writeFileSync(join(folder, basename(path)), source)
    }
    const sentences = `-DSENTENCES=${this.#columns.size}`
    const options = { cwd: folder, env: { ...process.env, TMPDIR: folder }, encoding: 'utf8' } as const
    // Without -o2, Spin leaves variables that only C reads out of the state.
    execFileSync('spin', ['-Pcc -E -x c', sentences, '-o2', '-a', basename(WRAPPER)], options)
    execFileSync('cc', ['-w', '-DSAFETY', '-DNOREDUCE', '-DNOCOMP', '-DMEMLIM=1000', '-o', 'pan', 'pan.c'], options)
  }

  /**
   * @param without a step that the model may not take
   * @returns undefined if the trace is accepted. Otherwise the longest accepted prefix, and what the model cannot do next
   */
  rejection(trace: Trace, without?: string): string | undefined {
    const windows = windowsOf(trace)
    if (windows.some(({ step, event }) => step === without && event !== undefined)) {
      // No search is needed.
      return `The trace requires the step "${without}".`
    }
    const time = this.#search(windows.filter(({ step }) => step !== without))
    if (time === undefined) return undefined
    const due = windows.filter(({ to, event }) => event !== undefined && to === time)
    return [
      `The model accepts the trace before time ${time}:`,
      ...trace
        .filter((event) => event.start < time && event !== due[0]?.event)
        .map((event) => `  ${describeEvent(event)}`),
      'It has no behavior that continues with:',
      `  ${describeEvent(due[0]!.event!)}`,
      `which needs: ${due.map(({ step }) => step).join('; ')}`,
    ].join('\n')
  }

  /** @returns the column for the argument 0. That for 1 follows it */
  #addColumns(format: string): number {
    const sentences = format.includes('%d') ? ['0', '1'].map((number) => format.replace('%d', number)) : [format]
    for (const sentence of sentences) {
      if (this.#columns.has(sentence)) throw new Error(`two steps print "${sentence}"`)
      this.#columns.set(sentence, this.#columns.size)
    }
    return this.#columns.size - sentences.length
  }

  /** @returns the time that no behavior gets past; undefined if one gets to the end */
  #search(windows: readonly Window[]): number | undefined {
    const { stdout, stderr, status, signal } = spawnSync(join(this.#folder, 'pan'), ['-E', '-n', '-w16', '-m20000'], {
      cwd: this.#folder,
      env: this.#env,
      input: this.#tableOf(windows),
      encoding: 'latin1',
    })
    const { result, property, reason } = readReport(stdout, status ?? String(signal))
    if (result === 'holds') return Number([...stdout.matchAll(/^reached (\d+)$/gm)].at(-1)?.[1])
    if (property === 'unfinished') return undefined
    throw new Error(`the search is inconclusive: ${reason ?? property}\n${stdout}${stderr}`)
  }

  #tableOf(windows: readonly Window[]): Buffer {
    const times = 1 + Math.max(...windows.map(({ to, event }) => (event === undefined ? 0 : to)))
    const table = new Int16Array(times * this.#columns.size)
    for (const { step, from, to, event } of windows) {
      const column = this.#columns.get(step)
      if (column === undefined) throw new Error(`no step prints "${step}"`)
      const cell = (time: number): number => time * this.#columns.size + column
      for (let time = from; time <= Math.min(to, times - 1); time++) table[cell(time)] ||= ALLOWED
      const due = table[cell(from)]!
      if (event !== undefined) table[cell(from)] = due === ALLOWED ? to : Math.min(due, to)
    }
    return Buffer.concat([Buffer.from(Int32Array.of(times).buffer), Buffer.from(table.buffer)])
  }
}
