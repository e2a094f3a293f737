// The mechanisms that exist only for speed, each with the edits that remove it, and the case in which it matters most.
import { type Edit, edit } from '../../lab/sim/mutants/mutant.ts'
import type { Mode } from '../builds-load.ts'
import type { Comparison } from '../lib/compare-builds.ts'

export interface Scenario {
  readonly title: string
  readonly mode: Mode
  readonly callers: number
  readonly credited: Comparison['credited']
  readonly driver: 'pg' | 'postgres'
}

export interface Optimization {
  readonly id: string
  readonly title: string
  readonly scenario: Scenario
  readonly edits: readonly Edit[]
}

const SINGLE: Scenario = { title: 'one database', mode: 'single', callers: 32, credited: 'postgres', driver: 'pg' }
const DECIDING: Scenario = { ...SINGLE, title: 'deciding database', mode: 'deciding' }
const MARIADB: Scenario = { ...DECIDING, title: 'MariaDB', credited: 'mariadb' }
const EMBEDDED: Scenario = { ...SINGLE, title: 'embedded', mode: 'embedded' }
const POSTGRES_JS: Scenario = { ...EMBEDDED, title: 'embedded, postgres.js', driver: 'postgres' }
const FLEET: Scenario = { ...SINGLE, title: 'fleet, 8 callers', mode: 'fleet', callers: 8 }

export const OPTIMIZATIONS: readonly Optimization[] = [
  {
    id: 'pipeline',
    title: 'The `pg` pipeline',
    scenario: SINGLE,
    edits: [
      edit(
        'src/databases/postgres/pg/pipeline.ts',
        'if (!pipelines.has(client)) pipelines.set(client, PgPipeline.#attach(client, pool))\n    return pipelines.get(client)',
        'return undefined',
      ),
    ],
  },
  {
    id: 'call-sites',
    title: 'Sampling call sites',
    scenario: SINGLE,
    edits: [edit('src/databases/sql/call-sites.ts', '  if (toRecord === 0) return undefined\n  toRecord -= 1\n', '')],
  },
  {
    id: 'churn-map',
    title: '`ChurnMap`',
    scenario: SINGLE,
    edits: [
      edit(
        'src/base/index.ts',
        "export { ChurnMap } from './churn-map.ts'",
        'export const ChurnMap: MapConstructor = Map\nexport type ChurnMap<K, V> = Map<K, V>',
      ),
    ],
  },
  {
    id: 'lazy-client',
    title: 'A lazy enlisted client',
    // With `pg` it gains nothing.
    scenario: MARIADB,
    edits: [
      edit(
        'src/databases/sql/branch/branch-lifecycle.ts',
        "Object.defineProperty(this, 'session', BranchLifecycle.#SESSION)",
        'this.session = parts.guard()',
      ),
    ],
  },
  {
    id: 'standby-probe',
    title: 'Omitting the standby probe',
    scenario: SINGLE,
    edits: [
      edit(
        'src/databases/postgres/standby-wait.ts',
        'this.#isAlwaysDue || cancelledWaits === undefined || this.#clock.monotonicMs() >= this.#plainUntilMs',
        'true',
      ),
      edit(
        'src/databases/postgres/standby-wait.ts',
        ",\n    current_setting('synchronous_standby_names') = '' AND current_setting('client_min_messages') <> 'error' AS plain",
        '',
      ),
    ],
  },
  {
    id: 'deferred-row',
    title: 'Deferring the commit row',
    scenario: DECIDING,
    edits: [
      edit(
        'src/client/deciding-database/deciding-branch.ts',
        'deferredRows.allows(ageMs) ? store.deferCommitRow?.(session, row) : undefined',
        'undefined',
      ),
    ],
  },
  {
    id: 'compound-prepare',
    title: 'A compound `XA PREPARE`',
    // With one caller it gains less, and under 5% on some machines.
    scenario: { ...MARIADB, title: 'MariaDB, 8 callers', callers: 8 },
    // `sentOwnCompound` is a part of it, and is then not reached.
    edits: [edit('src/databases/mysql/branch.ts', ' || (isMariadb && hasServerSessionId)', '')],
  },
  {
    id: 'wal-position',
    title: 'Caching the WAL position',
    scenario: POSTGRES_JS,
    edits: [
      edit(
        'src/databases/postgres/branch/branch-statements.ts',
        'profile.hasServerSessionId && profile.withPosition === WITH_POSITION',
        'false',
      ),
    ],
  },
  {
    id: 'group-commit',
    title: 'Group commit in the client',
    scenario: FLEET,
    edits: [
      edit('src/client/commit/log-committer.ts', '    const fromMs = groupCommit.preparing()\n', ''),
      edit('src/client/commit/log-committer.ts', '      groupCommit.failed()\n', ''),
      edit('src/client/commit/log-committer.ts', 'groupCommit.prepared(fromMs)', 'undefined'),
    ],
  },
  {
    id: 'deferred-begin',
    title: 'Deferring `BEGIN`',
    scenario: SINGLE,
    edits: [edit('src/databases/postgres/postgres.ts', 'mayDeferBegin === true &&', 'false &&')],
  },
  {
    id: 'named-statements',
    title: 'Named statements in the pipeline',
    scenario: DECIDING,
    // Each statement is then encoded and parsed every time.
    edits: [
      edit(
        'src/databases/postgres/pg/pipeline.ts',
        'unreliablePools.has(this.#pool) ? undefined : this.#prepared',
        'undefined',
      ),
    ],
  },
]
