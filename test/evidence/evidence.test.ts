// @module-tag search
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { MUTANTS, mutated } from '../../lab/evidence/mutants.ts'
import type { Results, Verdict } from '../../lab/evidence/results.ts'
import { controlsFor, RUNS } from '../../lab/evidence/scenarios.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { fastFolder } from '../../lab/support/base/fast-folder.ts'
import { env } from '../package/installing.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

const NEEDS = { tags: ['slow', 'mariadb'] }

async function evidence(exitCode: number, ...args: readonly string[]) {
  program()
  const out = testFolder()
  const main = ['lab/evidence/main.ts']
  const smallest = ['--minutes=0', '--kills=0', '--rate=20', `--seed=${SEED}`, '--json', `--out=${out}`]
  const stdout = await TestProcess.node([...main, ...smallest, ...args], {
    env: { ...env, TMPDIR: fastFolder() },
  }).outputAt(exitCode)
  const results: Results & { readonly verdict: Verdict } = JSON.parse(stdout)
  return { results, report: readFileSync(join(out, 'report.html'), 'utf8'), files: readdirSync(out) }
}

test('the smallest run of npm run evidence passes, rejects its controls, and writes its report', NEEDS, async () => {
  // Successive commits take different runs. The long run takes all. The services have a test of their own.
  const runs = RUNS.filter(({ hasServices }) => amount(0, 1) === 1 || !hasServices)
  const chosen = Array.from({ length: amount(1, runs.length) }, (_, at) => runs[(SEED + at) % runs.length]!)
  const { results, report, files } = await evidence(0, `--only=${chosen.map(({ name }) => name)}`)
  expect(results.verdict).toBe('passed')
  expect(results.controls.map(({ name }) => name)).toEqual(controlsFor(chosen).map(({ name }) => name))
  for (const { name, faults, workload } of chosen) {
    const run = results.runs.find((each) => each.name === name)!
    expect(run.faults.map(({ kind }) => kind)).toEqual(expect.arrayContaining([...faults]))
    expect(run.checks.map((check) => check.name)).toEqual([...workload.checks, 'recovered'])
    expect(files).toContain(`${name}.jsonl`)
    expect(report).toContain(`<section id="${name}">`)
    expect(report).toContain(`>${run.answers.ok.toLocaleString('en-US')}<`)
  }
  expect(report).toContain('<strong>Passed</strong>')
  expect(report).toMatch(/id="P7"><h3>[^<]*<span class="badge good">held</)
  expect(report).toMatch(/id="P9"><h3>[^<]*<span class="badge none">not tested</)
  expect(report.match(/<svg /g)).toHaveLength(chosen.length + results.controls.length)
  expect(report).not.toMatch(/<script|\bsrc=|href="[^#]|url\(|@import|NaN|>undefined</)
})

test('npm run evidence fails if the installed package has a bug', { tags: [...NEEDS.tags, 'long'] }, async () => {
  const { results, report } = await evidence(1, '--mutant=key-runs-again')
  expect(results.verdict).toBe('violated')
  expect(report).toContain('This is not the real package')
  expect(report).toMatch(/id="P11"><h3>[^<]*<span class="badge bad">violated</)
})

test.for(Object.keys(MUTANTS))('the mutant %s applies to the build', (name) => {
  program()
  const { file, text } = mutated(root, MUTANTS[name]!)
  expect(text).not.toBe(readFileSync(file, 'utf8'))
})
