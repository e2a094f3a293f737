import { relative } from 'node:path'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { root } from './program.support.ts'

/** Files that take far longer than their size suggests. */
const FIRST = [
  'lab/sim/mutants/hunt.test.ts',
  'test/models/',
  'test/package/package.test.ts',
  'test/programs/',
  'test/deciding-database/histories.test.ts',
  'test/messages/brokers.test.ts',
  'test/isolation/anomalies.test.ts',
  'test/tables/tables.test.ts',
  'test/failover/',
  'test/evidence/',
  'test/keys/keys.test.ts',
  'src/workflows/saga/crash-testing/every-crash.test.ts',
  'src/consensus/raft/random-schedule.test.ts',
  'lab/sim/saga/scenes.test.ts',

  'lab/sim/crash-points/crash-points.test.ts',
  'test/demo/demo.test.ts',
  'test/crash-points/crash-points.test.ts',
  'lab/sim/seeds/',
  'lab/sim/run/',
  'lab/sim/workload/',
  'src/consensus/decision-log/decision-log.test.ts',
  'src/client/guarding-locks.test.ts',
]

/** The check of released programs gives a commit a tenth of a second, so it needs a quiet machine. */
const LAST = 'test/compat/releases.test.ts'

/**
 * Leaves nothing long for the end, also on a fresh clone, where Vitest remembers no durations and goes by the files' sizes.
 * Tests of whole processes, which wait a good deal, alternate with the others; so they are over when small files remain.
 */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    const below = (path: string) => sorted.filter(({ moduleId }) => relative(root, moduleId).startsWith(path))
    const processes = below('test/')
    const alternating = sorted
      .filter((file) => !processes.includes(file))
      .flatMap((file, index) => [file, ...processes.slice(index, index + 1)])
    const last = new Set(below(LAST))
    return [...new Set([...FIRST.flatMap(below), ...alternating, ...sorted]).difference(last), ...last]
  }
}
