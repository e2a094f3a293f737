import {
  FAILPOINT_NAMES,
  FAILPOINTS,
  type Failpoint,
  type FailpointComponent,
  REQUIRED_OUTCOMES,
} from '../../../src/base/index.ts'
import { REAL_VICTIMS, realVictimsOf } from './processes.ts'
import { scenarioOf } from './scenarios.ts'
import { FOUR_WAYS, WAYS, type Way, waysOf } from './ways.ts'

/** Where the crash points of each component are tested. */
const TRIED: Readonly<Record<FailpointComponent, string>> = {
  coordinator: 'Tried in whole simulated fleets.',
  raft: 'Tried in whole simulated fleets.',
  wal: 'Tried in whole simulated fleets, where a coordinator dies.',
  client: 'Tried in whole simulated fleets with simulated databases.',
  database:
    'Tried in whole simulated fleets with simulated databases. The process that sends the statement dies: an application, or a coordinator whose resolver sends it.',
  kv: 'Tried in whole simulated fleets with databases, a store and services.',
  service:
    'Tried in whole simulated fleets with databases, a store and services: one that connects and one that is called at its URLs, with two instances each.',
  joining: 'Tried in the same fleets, where two instances of a service stand in front of the database.',
}

const TITLES: Readonly<Record<FailpointComponent, string>> = {
  coordinator: 'Coordinator (the Raft leader)',
  raft: 'Raft node',
  wal: 'Durable log',
  client: 'Application (client)',
  database: 'Database branch',
  kv: 'Key-value store',
  service: 'Service participant',
  joining: 'Service that joins by the call',
}

/** Every crash point with its required outcome and its ways, as Markdown: `npm run crash-points -- --list`. */
export function crashPointTables(): string {
  const words = Object.entries(WAYS).map(([way, text]) => `- **${way}**: ${text}`)
  const components = Object.keys(TITLES) as readonly FailpointComponent[]
  const counts = `${FAILPOINT_NAMES.length} points, ${countSimulated()} of them in whole simulated fleets, ${countReal()} with real processes.`
  const victims = Object.entries(REAL_VICTIMS).map(([name, text]) => `- **${name}**: ${text}`)
  const real = [
    'Real processes that die, as the last column names them; the first, and `sqlService`, in each way but `power`:',
    '',
    ...victims,
  ]
  return [counts, '', ...words, '', ...real, '', ...components.flatMap(tableOf)].join('\n')
}

function countSimulated(): number {
  return FAILPOINT_NAMES.filter((name) => scenarioOf(name) !== undefined).length
}

function countReal(): number {
  return FAILPOINT_NAMES.filter((name) => realVictimsOf(name).length > 0).length
}

function tableOf(component: FailpointComponent): readonly string[] {
  const names = FAILPOINT_NAMES.filter((name) => FAILPOINTS[name].component === component)
  const columns: readonly Way[] = component === 'database' ? [...FOUR_WAYS, 'connection', 'server'] : FOUR_WAYS
  const rows = names.map((name) => {
    const point: Failpoint = FAILPOINTS[name]
    const cells = columns.map((way) => cellOf(point, way))
    return `| \`${name}\` | ${point.where} | ${outcomeOf(point)} | ${point.promises} | ${cells.join(' | ')} | ${realVictimsOf(name).join(', ') || '–'} |`
  })
  const first = FAILPOINTS[names[0]!] as Failpoint
  const why = first.alone === undefined ? [] : [`No other process takes over: ${first.alone}.`, '']
  return [
    `## ${TITLES[component]}`,
    '',
    TRIED[component],
    '',
    ...why,
    `| point | where | required outcome | promises | ${columns.join(' | ')} | real processes |`,
    `|---|---|---|---|${columns.map(() => '---|').join('')}---|`,
    ...rows,
    '',
  ]
}

function outcomeOf({ outcome, elsewhere }: Failpoint): string {
  const words = REQUIRED_OUTCOMES[outcome]
  return elsewhere === undefined ? words : `${words}; if the process lives: ${REQUIRED_OUTCOMES[elsewhere]}`
}

function cellOf(point: Failpoint, way: Way): string {
  return waysOf(point).includes(way) ? '✓' : '–'
}
