import { readFileSync } from 'node:fs'
import { sum } from '../../../bench/lib/statistics.ts'
import { CONTROL_ATTEMPTS_MAX, type Results, verdictOf, violationsOf } from '../results.ts'
import { CHECKS, type CheckName } from '../workloads/checks.ts'
import { badge, type Content, count, duration, Html, html, inlineMarkdown, type Tone, table } from './html.ts'
import { method } from './method.ts'
import { type PromiseStatus, type ReportedPromise, statusOf } from './promises.ts'
import { controlBadge, controlSection, linkTo, runBadge, runSection, TONES } from './runs.ts'
import { headline, objections } from './summary.ts'

const STATUS_TONES: Readonly<Record<PromiseStatus, Tone>> = {
  held: 'good',
  'held where tested': 'good',
  violated: 'bad',
  inconclusive: 'warn',
  'not tested': 'none',
}

/** The whole report. It has no script, and loads nothing. */
export function reportPage(results: Results, promises: readonly ReportedPromise[]): string {
  const { runs, controls, versions } = results
  const style = new Html(readFileSync(new URL('style.css', import.meta.url), 'utf8'))
  return html`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Concordat ${versions.Concordat} under faults: ${headline(results)[0]}</title><style>${style}</style></head>
<body><main>${summary(results)}
<h2 id="promises">Promises</h2>
<p>These are the promises of the design, in its words. “Held” means that this run found no violation, not that there is none.</p>
${promises.map((promise) => promiseSection(promise, results))}
<h2 id="runs">Runs</h2>${runs.map((run) => runSection(run, controls))}
<h2 id="controls">Controls</h2>
<p>A checker that cannot fail proves nothing. Each control runs a workload on the same kind of servers with a deliberate mistake, and the same checkers
must reject it. Whether a fault exposes the mistake depends on the timing, so a control has up to ${CONTROL_ATTEMPTS_MAX} attempts.
${controls.length === 0 && 'A run with a planted bug has no controls.'}</p>${controls.map(controlSection)}
${method(results)}
<h2 id="versions">Versions and files</h2>${table(['Part', 'Version'], Object.entries(versions))}
<p>The directory of this report has <code>results.json</code>, and for each run its calls (<code>.jsonl</code>) and the output of its processes
(<code>.log</code>). The list-append histories (<code>.edn</code>) are in Jepsen’s format, so that Elle can check them too.</p>
</main></body></html>
`.source
}

function summary(results: Results): Html {
  const { runs, controls, mutant, omitted, versions, startedAt, command } = results
  const [verdict, grounds] = headline(results)
  const tone = mutant !== undefined && verdictOf(results) === 'passed' ? 'warn' : TONES[verdictOf(results)]
  const problems = objections(results)
  const rowOf = (run: Results['runs'][number], result: Html): Content[] => {
    const { ok, fail, unknown, killed } = run.answers
    const figures = [ok, fail, unknown + killed, run.faults.length, run.inDoubt.length, violationsOf(run)]
    return [linkTo(run), duration(run.durationMs), ...figures.map(count), result]
  }
  const columns = ['#Time', '#Succeeded', '#Failed', '#Unknown', '#Faults', '#In doubt', '#Violations', 'Result']
  const sections = ['Promises', 'Runs', 'Controls', 'Method', 'Limits', 'Versions']
  return html`<h1>Concordat ${versions.Concordat} under faults</h1>
<p class="soft">${startedAt.slice(0, 16).replace('T', ' ')} UTC · ${duration(results.durationMs)} · commit ${versions.Commit}</p>
<p>Applications ran transactions over PostgreSQL and MariaDB with the packed package, while processes were killed and paused, connections were cut, and
the databases crashed. What the applications were told was then compared with what the databases hold.</p>
${mutant && html`<p class="notice warn"><b>This is not the real package.</b> It has the planted bug <code>${mutant.name}</code>: ${mutant.mistake}.</p>`}
<div class="notice ${tone}" id="verdict"><strong>${verdict}</strong> ${grounds}
${problems.length > 0 && html`<ul>${problems.map((line) => html`<li>${line}</li>`)}</ul>`}
${omitted.length > 0 && html`<p>These runs were left out: ${omitted.join(', ')}.</p>`}</div>
<div class="overview">${table(
    ['Run', ...columns],
    runs.map((run) => rowOf(run, runBadge(run))),
  )}
${
  controls.length > 0 &&
  table(
    ['Control, which must be rejected', ...columns],
    controls.map((control) => rowOf(control, controlBadge(control))),
  )
}</div>
<p class="soft">Failed calls include deliberate rollbacks and conflicts. A call is unknown if Concordat said so, or if its process was killed. A branch in
doubt was seen to stay prepared, which shows that a fault or a stall interrupted a commit.</p>
<p>To repeat it in a clone: <code>${command}</code></p>
<nav>${sections.map((name) => html`<a href="#${name.toLowerCase()}">${name}</a>`)}</nav>`
}

function promiseSection(promise: ReportedPromise, results: Results): Html {
  const { id, title, text, checks, attack, gap, proofs } = promise
  const status = statusOf(promise, results)
  const line = (term: string, content: Content): Content => html`<dt>${term}</dt><dd>${content}</dd>`
  const tally = (name: CheckName): Content => {
    const found = results.runs.flatMap((run) => run.checks.filter((check) => check.name === name))
    const [examined, violations] = [sum(found.map((each) => each.examined)), sum(found.map((each) => each.violations))]
    const { claim, unit } = CHECKS[name]
    return html`<div>${claim}: <b>${count(violations)}</b> violations in ${count(examined)} ${unit}.</div>`
  }
  const files = proofs.map((file, at) => html`${at > 0 && ', '}<code>${file}</code>`)
  const isTested = status !== 'not tested'
  return html`<section class="promise" id="${id}"><h3>${id} · ${title} ${badge(STATUS_TONES[status], status)}</h3>
<p>${inlineMarkdown(text)}</p><dl>${isTested && [line('Attack', attack), line('Result', checks.map(tally))]}
${!isTested && checks.length > 0 && line('Not tested', 'The runs that test it were left out.')}
${gap !== undefined && line('Not tested', gap)}
${(!isTested || gap !== undefined) && line('Other tests', html`<span class="soft">${files}</span>`)}</dl></section>`
}
