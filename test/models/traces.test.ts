// @module-tag search
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { amount, batches } from '../../lab/support/base/extent.ts'
import { Checker } from '../../lab/traces/checker.ts'
import { corruptionsOf } from '../../lab/traces/corruptions.ts'
import { Databases } from '../../lab/traces/databases.ts'
import { load, mutatedSources, TRACE_MUTANTS } from '../../lab/traces/mutants.ts'
import { Runner } from '../../lab/traces/runner.ts'
import { generate, type Scenario } from '../../lab/traces/scenario.ts'
import { SCRIPTS } from '../../lab/traces/scripts.ts'
import { describeEvent, type Trace } from '../../lab/traces/trace.ts'
import { Prng } from '../../src/base/prng.ts'

/** A script takes its intended course in the first round, unless the machine stalls until a server's timeout ends a session. */
const ROUNDS_MAX = 30
const CORRUPTIONS_PER_TRACE = 3

/** These need a failover, a copy, a restore, a restart, an operator or a variant. */
const OUT_OF_REACH = [
  'tables %d: the standby has the commit',
  'tables %d are replaced by tables %d on the same server',
  'client learns that it has reached tables %d',
  'tables %d get an abort row',
  'operator fences in tables %d',
  'database %d is restored',
  'cleaner deletes the abort row of tables %d',
  'tables %d restart as tables %d',
  'tables %d fail over to their synchronous standby, tables %d',
  'tables %d are a promoted standby of tables %d',
  'tables %d are a raw copy of tables %d',
  'tables %d are a restored dump of tables %d',
]

test.each(TRACE_MUTANTS)('the mutant $name changes places that exist exactly once', (mutant) => {
  expect(mutatedSources(mutant).size).toBeGreaterThan(0)
})

describe('traces of the real client on real servers', { tags: ['slow', 'spin', 'mariadb'] }, () => {
  const databases = new Databases()
  let folder: string
  let checker: Checker
  let runner: Runner

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'cdt-traces-'))
    checker = new Checker(folder)
    runner = new Runner(await databases.start())
  })

  afterAll(async () => {
    rmSync(folder, { recursive: true, force: true })
    await databases.close()
  })

  async function acceptedTrace(name: string, scenario: Scenario): Promise<Trace> {
    const trace = await runner.run(scenario)
    const rejection = checker.rejection(trace)
    if (rejection !== undefined) expect.fail(`${name}: ${JSON.stringify(scenario)}\n${rejection}`)
    return trace
  }

  test.for(batches(amount(25, 75), 250))(
    'P1, P8: the model accepts the trace of each generated scenario, and rejects it with one wrong result (%#)',
    async ({ batch }) => {
      for (const seed of batch) {
        const corruptions = corruptionsOf(await acceptedTrace(`seed ${seed}`, generate(seed)))
        const random = new Prng(seed)
        for (let count = 0; count < CORRUPTIONS_PER_TRACE; count++) {
          const { event, trace } = random.pick(corruptions)
          const message = `seed ${seed}, with ${describeEvent(event)}\n${trace.map(describeEvent).join('\n')}\n`
          expect(checker.rejection(trace), message).toBeDefined()
        }
      }
    },
  )

  test('the model accepts the trace of each script, and needs every one of its steps for that', async () => {
    expect([...checker.steps]).toEqual(expect.arrayContaining(OUT_OF_REACH))
    let unneeded = [...checker.steps]
      .filter((step) => !OUT_OF_REACH.includes(step))
      .flatMap((step) => (step.includes('database %d') ? ['0', '1'] : ['0']).map((at) => step.replace('%d', at)))
    for (let round = 0; round < ROUNDS_MAX && unneeded.length > 0; round++) {
      for (const [name, script] of Object.entries(SCRIPTS)) {
        const trace = await acceptedTrace(name, script)
        unneeded = unneeded.filter((step) => checker.rejection(trace, step) === undefined)
      }
    }
    expect(unneeded).toEqual([])
  })

  test.for(TRACE_MUTANTS)('the model rejects a trace of the mutant $name', async (mutant) => {
    const product = await load(mutant)
    const expected = { needs: expect.stringContaining(mutant.step), isAtomic: mutant.isAtomic }
    let found = { needs: '', isAtomic: false }
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const trace = await runner.run(SCRIPTS[mutant.script], product)
      const data = new Set(trace.filter(({ call }) => call === 'inspect').map(({ result }) => result))
      found = { needs: checker.rejection(trace)?.split('\n').at(-1) ?? 'nothing', isAtomic: data.size === 1 }
      if (found.needs.includes(mutant.step) && found.isAtomic === mutant.isAtomic) break
    }
    expect(found).toEqual(expected)
  })
})
