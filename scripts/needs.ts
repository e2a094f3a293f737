// `node scripts/needs.ts [name ...]` installs what the tests need: all of it, or the needs with these names.
// Exit codes: 0 all are met, 1 at least one is not, 2 a name is unknown.
import { meetNeeds, NEEDS } from './lib/needs.ts'

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(NEEDS)
const unknown = names.find((name) => !Object.hasOwn(NEEDS, name))
if (unknown !== undefined) {
  console.error(`concordat: no need is named "${unknown}". The names are: ${Object.keys(NEEDS).join(', ')}`)
  process.exit(2)
}
process.exitCode = meetNeeds(names).length === 0 ? 0 : 1
