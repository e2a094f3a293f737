import { FAULTS } from '../faults/plan.ts'
import { type ControlResult, missedBy, type RunResult, shortcomingsOf, type Verdict, verdictOfRun } from '../results.ts'
import { CHECKS, type Check } from '../workloads/checks.ts'
import { chart } from './chart.ts'
import {
  badge,
  type Content,
  count,
  duration,
  type Html,
  html,
  inlineMarkdown,
  plural,
  type Tone,
  table,
} from './html.ts'

export const TONES: Readonly<Record<Verdict, Tone>> = { passed: 'good', violated: 'bad', inconclusive: 'warn' }

export const runBadge = (run: RunResult): Html => badge(TONES[verdictOfRun(run)], verdictOfRun(run))

export function controlBadge(control: ControlResult): Html {
  return missedBy(control).length === 0 ? badge('good', 'rejected') : badge('warn', 'not rejected')
}

export const linkTo = ({ name, title }: RunResult): Html => html`<a href="#${name}">${title}</a>`

export function runSection(run: RunResult, controls: readonly ControlResult[]): Html {
  const controlOf = ({ name }: Check): Content => {
    const control = controls.find(({ mustFail }) => mustFail.includes(name))
    if (control === undefined) return 'not run'
    const found = missedBy(control).includes(name) ? 0 : control.checks.find((check) => check.name === name)!.violations
    return html`<a href="#${control.name}">${count(found)}</a>`
  }
  const rows = run.checks.map((check) => [
    ...claimCells(check),
    check.violations === 0 ? '0' : badge('bad', count(check.violations)),
    controlOf(check),
  ])
  return html`<section id="${run.name}"><h3>${run.title} ${runBadge(run)}</h3><p>${inlineMarkdown(run.description)}</p>
${shortcomingsOf(run).map((line) => html`<p class="notice warn">${line}</p>`)}
${table(['Check', '#Examined', '#Violations', '#Violations in its control'], rows)}${examples(run.checks, 3)}${chart(run)}
<div class="columns">${table(['Calls', '#'], answerRows(run))}${table(['Also measured', '#'], factRows(run))}</div>${faultList(run)}</section>`
}

export function controlSection(control: ControlResult): Html {
  const { name, title, description, answers, faults, attempt, mustFail, breakdown } = control
  const checks = control.checks.filter((check) => mustFail.includes(check.name))
  const rows = checks.map((check) => [
    ...claimCells(check),
    check.violations > 0 ? count(check.violations) : badge('warn', '0'),
  ])
  return html`<section id="${name}"><h3>${title} ${controlBadge(control)}</h3>
<p>${description} This was attempt ${attempt}, with ${count(answers.ok)} successful calls and ${plural(faults.length, 'fault')}.</p>
${breakdown !== undefined && html`<p class="notice warn">The control broke down: ${breakdown}</p>`}
${table(['Check that must fail', '#Examined', '#Violations'], rows)}${examples(checks, 1)}
<details><summary>Timeline</summary>${chart(control)}</details></section>`
}

function claimCells({ name, examined }: Check): Content[] {
  return [CHECKS[name].claim, html`${count(examined)} <span class="soft">${CHECKS[name].unit}</span>`]
}

function examples(checks: readonly Check[], each: number): Content {
  const lines = checks.flatMap((check) => check.examples.slice(0, each))
  return lines.length > 0 && html`<pre>${lines.join('\n')}</pre>`
}

function answerRows({ answers, errors }: RunResult): Content[][] {
  return [
    ['succeeded', count(answers.ok)],
    ['ended with an error', count(answers.fail + answers.unknown)],
    ...errors.map(([error, times]) => [
      html`<span class="soft inset">${error}</span>`,
      html`<span class="soft">${count(times)}</span>`,
    ]),
    ['had no answer, because the process was killed', count(answers.killed)],
  ]
}

function factRows({ facts, latency, inDoubt }: RunResult): Content[][] {
  const longestMs = inDoubt.reduce((longest, [fromMs, toMs]) => Math.max(longest, toMs - fromMs), 0)
  return [
    ['median latency of a success', duration(latency.p50Ms)],
    ['99th percentile', duration(latency.p99Ms)],
    ['maximum', duration(latency.maxMs)],
    ['branches seen in doubt', count(inDoubt.length)],
    ...(inDoubt.length === 0 ? [] : [['longest time in doubt, including the fault', duration(longestMs)]]),
    ...facts.map(([what, value]) => [what, count(value)]),
  ]
}

function faultList({ faults }: RunResult): Html {
  const rows = faults.map(({ kind, what, moment, fromMs, toMs, longestGapMs }) => [
    `${(fromMs / 1_000).toFixed(1)} s`,
    html`<span class="whole">${FAULTS[kind]}</span>`,
    what,
    html`<span class="whole">${moment ?? 'a timer'}</span>`,
    duration(toMs - fromMs),
    duration(longestGapMs),
  ])
  return html`<details><summary>The ${plural(faults.length, 'fault')} of this run</summary>
${table(['#At', 'Fault', 'Target', 'Started by', '#Lasted', '#Longest gap'], rows)}
<p class="soft">The gap is the longest time, until the next fault, in which no call of any replica succeeded.</p></details>`
}
