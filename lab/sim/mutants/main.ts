import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { type HuntResult, MutantHunter, SEEDS_MAX } from './hunt.ts'
import { MUTANTS } from './index.ts'

const HELP = `Introduces known bugs into the sources, one at a time, and reports how soon the simulator finds each.

  npm run sim:mutants                       all of them
  npm run sim:mutants -- NAME NAME …        these
  npm run sim:mutants -- --list             their names and what is wrong with them

  --seeds N      the limit of runs for each (${SEEDS_MAX})     --jobs J    parallel hunts (one for each core)
  --record       write the seed that finds each to seeds.json, so that later hunts try it first

Exit codes: 0 all were found, 1 one was not or a seed also fails without its mutant, 2 wrong use.`

const SEEDS_FILE = new URL('seeds.json', import.meta.url)
const NAME_WIDTH = Math.max(...MUTANTS.map(({ name }) => name.length))

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seeds: { type: 'string', default: String(SEEDS_MAX) },
    jobs: { type: 'string', default: String(availableParallelism()) },
    record: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  },
})

const unknown = positionals.filter((name) => !MUTANTS.some((mutant) => mutant.name === name))
const [seeds, jobs] = [Number(values.seeds), Number(values.jobs)]
if (values.help || unknown.length > 0 || ![seeds, jobs].every((count) => Number.isInteger(count) && count > 0)) {
  if (unknown.length > 0) console.error(`there is no mutant ${unknown.join(', ')}; --list names them all\n`)
  console.error(HELP)
  process.exit(values.help ? 0 : 2)
}
if (values.list) {
  for (const { name, mistake } of MUTANTS) console.log(`${name.padEnd(NAME_WIDTH)} ${mistake}`)
  process.exit(0)
}

const waiting = MUTANTS.filter(({ name }) => positionals.length === 0 || positionals.includes(name))
const results: HuntResult[] = []
await Promise.all(Array.from({ length: Math.min(jobs, waiting.length) }, huntWaiting))
console.log(`\n${results.filter(({ found }) => found).length} of ${results.length} mutants were found`)
process.exitCode = results.every(({ found, broken }) => found && broken.length === 0) ? 0 : 1

async function huntWaiting(): Promise<void> {
  using hunter = new MutantHunter()
  for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
    const result = await hunter.hunt(mutant, seeds)
    results.push(result)
    console.log(`${mutant.name.padEnd(NAME_WIDTH)}  ${describe(result)}`)
    if (values.record && result.found !== undefined) record(mutant.name, result.found.seed)
  }
}

function describe({ found, runs, broken }: HuntResult): string {
  const outcome = found === undefined ? 'NOT FOUND' : `seed ${found.seed}: ${found.check}: ${found.what.slice(0, 100)}`
  const note =
    broken.length === 0 ? '' : ` (also fail without the mutant: ${broken.map(({ seed }) => seed).join(', ')})`
  return `run ${runs}, ${outcome}${note}`
}

function record(name: string, seed: number): void {
  const recorded: Record<string, number> = { ...JSON.parse(readFileSync(SEEDS_FILE, 'utf8')), [name]: seed }
  const inOrder = Object.fromEntries(MUTANTS.map((mutant) => [mutant.name, recorded[mutant.name]]))
  writeFileSync(SEEDS_FILE, `${JSON.stringify(inOrder, null, 2)}\n`)
}
