import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { CHECKS } from '../../lab/models/checks.ts'
import { isExpected, modelOptions, readReport } from '../../scripts/lib/spin.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'

const RUNNER = join(root, 'scripts/models.ts')

async function expectResults(checks: typeof CHECKS, ...args: readonly string[]): Promise<void> {
  const runner = TestProcess.node([RUNNER, '--json', ...args])
  const { results } = JSON.parse(await runner.outputAt(0)) as { results: { name: string; result: string }[] }
  expect(results).toMatchObject(checks.map(({ name, expected }) => ({ name, result: expected })))
}

test(
  'the design satisfies its properties, and every weakened rule and dropped assumption violates one',
  { tags: ['spin'] },
  () =>
    expectResults(
      CHECKS.filter(({ isQuick }) => isQuick),
      '--quick',
    ),
)

test('the design satisfies its properties in the largest scenarios', { tags: ['long', 'spin'] }, () =>
  expectResults(
    CHECKS.filter(({ isQuick }) => !isQuick),
    '--slow',
  ),
)

test('Ctrl-C stops the runner, which removes its files', { tags: ['spin'] }, async () => {
  const folder = testFolder()
  const runner = TestProcess.node([RUNNER], { env: { TMPDIR: folder } })
  await until('Spin has written the verifier', () =>
    readdirSync(folder).some((name) => existsSync(join(folder, name, 'pan.c'))),
  )
  expect(await runner.kill('SIGINT')).toBe(130)
  expect(readdirSync(folder)).toEqual([])
})

test.each(['--no-such-option', 'no-such-check'])('the runner exits with code 2 for %s', async (argument) => {
  const runner = TestProcess.node([RUNNER, argument])
  await runner.outputAt(2)
  expect(runner.stderr).toContain(argument)
})

test.each([
  ['fleet', 'The fleet model'],
  ['deciding', 'The deciding database model'],
  ['shards', 'The shard model'],
  ['services', 'The service model'],
  ['keys', 'The key model'],
  ['serializable', 'The isolation model'],
] as const)('every variant of the model %s has a quick search, and "%s" names every check', (model, heading) => {
  const checks = CHECKS.filter((check) => check.model === model)
  const quick = checks.filter(({ kind, isQuick }) => kind === 'variant' && isQuick).map(({ name }) => name)
  expect(quick.toSorted()).toEqual([...modelOptions(model).variant.keys()].toSorted())
  const missingIn = (path: string, kinds: readonly string[]): readonly string[] => {
    const sections = readFileSync(join(root, path), 'utf8').split('\n## ')
    const section = sections.find((part) => part.startsWith(heading)) ?? ''
    const names = checks.filter(({ kind }) => kinds.includes(kind)).map(({ name }) => name)
    return names.filter((name) => !section.includes(`\`${name}\``))
  }
  expect(missingIn('docs/internals/models.md', ['limit'])).toEqual([])
  expect(missingIn('lab/models/rules.md', ['design', 'variant'])).toEqual([])
})

test('the design is checked in the scenario of every variant, so only the variant can cause its violation', () => {
  const designs = CHECKS.filter(({ kind }) => kind === 'design')
  // These change the transaction, whereas the other options only add steps.
  const transaction = (scenario: readonly string[]) => ['legacy', 'earlier-span'].filter((o) => scenario.includes(o))
  const uncovered = CHECKS.filter(({ kind }) => kind === 'variant').filter(
    ({ model, scenario, properties }) =>
      !designs.some(
        (design) =>
          design.model === model &&
          transaction(design.scenario).join() === transaction(scenario).join() &&
          scenario.every((option) => design.scenario.includes(option)) &&
          properties.every((property) => design.properties.includes(property)),
      ),
  )
  expect(uncovered).toEqual([])
})

function report(first: string, search: string, errors: number): string {
  return `${first}\n${search} search for:\nState-vector 92 byte, depth reached 12, errors: ${errors}\n      332 states, stored\n`
}

test('a complete search without errors shows that the properties hold', () => {
  expect(readReport(report('', 'Full statespace', 0), 0)).toEqual({ result: 'holds', states: 332 })
})

test.each([
  ['reaches the depth limit', report('error: max search depth too small', 'Full statespace', 0), 0],
  ['reaches the memory limit', report('pan: reached -DMEMLIM bound', 'Full statespace', 0), 0],
  ['is interrupted', report('Warning: Search not completed', 'Full statespace', 0), 0],
  ['uses bitstate hashing', report('', 'Bit statespace', 0), 0],
  ['uses hash compaction', report('', 'Hash-Compact 4', 0), 0],
  ['is killed', '', 'SIGKILL'],
  ['finds an error in the model', report('pan:1: assertion violated - invalid array index', 'Full statespace', 1), 0],
])('a search that %s is inconclusive', (_, output, exitCode) => {
  expect(readReport(output, exitCode).result).toBe('inconclusive')
})

test('a variant must violate the property that its check names', () => {
  const found = readReport(report('pan:1: assertion violated p9 (at depth 15)', 'Full statespace', 1), 0)
  expect(isExpected({ expected: 'violated', properties: ['p9'] }, found)).toBe(true)
  expect(isExpected({ expected: 'violated', properties: ['p1'] }, found)).toBe(false)
  expect(isExpected({ expected: 'holds', properties: ['p9'] }, found)).toBe(false)
})
