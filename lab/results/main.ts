// `npm run verdict`: whether the recorded results of CI's parts cover every test and every promise, and where the time went.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CI_PARTS } from '../../scripts/lib/parts.ts'
import { RESULTS_FOLDER, root } from '../../scripts/lib/prepare.ts'
import { readResults } from './results.ts'
import { judge, type Proof, secondsByFolder } from './verdict.ts'

const proofs = JSON.parse(readFileSync(join(root, 'test/house/promises.json'), 'utf8')) as Proof[]
const files = globSync('{src,lab,test}/**/*.test.ts', { cwd: root })
const runs = readResults(RESULTS_FOLDER, CI_PARTS)

console.log('Seconds of each folder, summed over its files, several of which run at a time:')
for (const [folder, seconds] of secondsByFolder(runs)) console.log(`${seconds.toFixed(0).padStart(6)}  ${folder}`)

const { passed, failed, skipped, long, missingParts, missingFiles, unproven } = judge(runs, files, proofs)
const problems = [
  ...failed.map((name) => `failed: ${name}`),
  ...skipped.map((name) => `skipped: ${name}`),
  ...missingParts.map((part) => `no results: the part "${part}"`),
  ...missingFiles.map((file) => `no results: ${file}`),
  ...unproven.map(({ promise, file, test }) => `${promise} lacks its proof: ${file} > ${test}`),
]
for (const problem of problems) console.log(problem)
console.log(`${proofs.length - unproven.length} of ${proofs.length} proofs of the promises have passed`)
console.log(`${long} tests are left to: npm run test:long`)
console.log(`verdict: ${passed} passed, ${failed.length} failed, ${skipped.length} skipped`)
process.exitCode = problems.length === 0 ? 0 : 1
