// `npm run verdict`: whether the recorded results of `npm test` and `npm run test:slow` cover every test and every promise.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Result, readResults } from './results.ts'
import { judge, type Proof } from './verdict.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const proofs = JSON.parse(readFileSync(join(root, 'test/house/promises.json'), 'utf8')) as Proof[]
const files = ['src', 'lab', 'test'].flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.ts'))
    .map((file) => join(folder, file)),
)

const { passed, failed, skipped, rotated, missingFiles, unproven } = judge(readResults(), files, proofs)
const nameOf = ({ file, titles }: Result): string => [file, ...titles].join(' > ')
const problems = [
  ...failed.map((test) => `failed: ${nameOf(test)}`),
  ...skipped.map((test) => `skipped: ${nameOf(test)}`),
  ...missingFiles.map((file) => `no results: ${file}`),
  ...unproven.map(({ promise, file, test }) => `${promise} lacks its proof: ${file} > ${test}`),
]
for (const problem of problems) console.log(problem)
console.log(`${proofs.length - unproven.length} of ${proofs.length} proofs of the promises have passed`)
console.log(
  `verdict: ${passed} passed, ${failed.length} failed, ${skipped.length} skipped, ${rotated} left to the next three commits`,
)
process.exitCode = problems.length === 0 ? 0 : 1
