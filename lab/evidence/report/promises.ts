import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../../bench/lib/built.ts'
import { missedBy, type Results, shortcomingsOf } from '../results.ts'
import type { CheckName } from '../workloads/checks.ts'

/** How this command tests a promise. */
interface Coverage {
  /** None if it does not. */
  readonly checks: readonly CheckName[]
  readonly attack?: string
  /** What it leaves to other tests. */
  readonly gap?: string
}

export interface ReportedPromise extends Coverage {
  readonly id: string
  readonly title: string
  /** Markdown. */
  readonly text: string
  /** The files of the other tests that CI requires to pass for it. */
  readonly proofs: readonly string[]
}

const COVERAGE: Readonly<Record<string, Coverage>> = {
  P1: {
    checks: ['atomic', 'balanced', 'checkouts'],
    attack:
      'At the moment when a PREPARE or a COMMIT is sent, an application or the leader is killed, paused or cut off, or a database or a service is killed. Calls to services are repeated, and lose their responses.',
    gap: 'Services with their own commit logic, key-value stores and operators’ overrides do not take part.',
  },
  P2: {
    checks: ['outcomes'],
    attack:
      'Another replica asks for the outcome while the owner is paused or cut off in its commit, so that an abort races with that commit. Every definite answer must agree with the final data.',
    gap: 'The records in the log are not inspected.',
  },
  P3: {
    checks: ['durable'],
    attack:
      'The leader and the deciding database are killed during commits. Every transfer that returned must be in both databases at the end.',
    gap: 'A killed process loses nothing that the kernel has accepted, so a missing fsync would go unnoticed.',
  },
  P4: {
    checks: ['atomic', 'durable'],
    attack: 'The databases are killed while they hold prepared branches, which must still commit after the restart.',
    gap: 'Services with their own commit logic and key-value stores do not take part.',
  },
  P5: {
    checks: ['recovered', 'outcomes'],
    attack:
      'Applications are killed between PREPARE and the decision. Their branches must end, and an answer of "aborted" must stay true.',
    gap: 'The order of the abort record and the answer is not observed.',
  },
  P6: {
    checks: [],
    gap: 'A bound in elections cannot be checked from outside. The runs require only that every replica succeeds again after each fault; the timelines show how long that took.',
  },
  P7: {
    checks: ['recovered'],
    attack:
      'A killed application is replaced by a process that knows nothing of it. At the end, pg_prepared_xacts and XA RECOVER must become empty without any help from the harness.',
  },
  P8: {
    checks: ['durable', 'aborted', 'outcomes'],
    attack:
      'The proxy lets a COMMIT through and withholds its reply, or delivers it late. Every error other than OutcomeUnknownError counts as a claim that the transfer never commits.',
  },
  P9: { checks: [], gap: 'No log or database is wiped, restored, copied or failed over.' },
  P10: {
    checks: ['atomic', 'durable', 'aborted'],
    attack: 'The transfers are plain queries on wrapped pools, and one callback in ten throws after its writes.',
    gap: 'ORMs, savepoints, forgotten awaits and statements that try to leave the transaction do not occur.',
  },
  P11: {
    checks: ['once', 'result'],
    attack:
      'Several processes submit each key at the same time, and again after errors, kills and lost replies. No constraint in the tables rejects a duplicate.',
  },
  P12: {
    checks: ['serializable'],
    attack:
      'Conflicting transactions read and append in both databases under all faults, and the whole history is searched for dependency cycles.',
    gap: 'Only a deciding database is used, and queries select by key, not by range.',
  },
}

const MESSAGES: ReportedPromise = {
  id: 'Messages',
  title: 'Outbox and inbox',
  text: 'A message is published if and only if its transaction commits, and an inbox processes it once however often it is delivered.',
  checks: ['delivered', 'deduplicated', 'withheld'],
  attack:
    'Senders, the publisher and the consumer are hit by all faults, transactions roll back after a send, and batches are delivered twice.',
  gap: 'The order of messages with the same key is not checked, and no real broker is used.',
  proofs: ['test/messages'],
}

/** The promises of the design page, in its words. One that is not known here is reported as not tested. */
export function readPromises(): ReportedPromise[] {
  const read = (path: string): string => readFileSync(join(root, path), 'utf8')
  const proofs: { promise: string; file: string }[] = JSON.parse(read('test/house/promises.json'))
  const rows = [...read('docs/internals/design.md').matchAll(/^\| (P\d+) \| (?:\*\*(.+?)\.?\*\* )?(.+?) \|$/gm)]
  const numbered = rows.map(([, id = '', title = '', text = '']) => ({
    ...{ id, title, text },
    ...(COVERAGE[id] ?? { checks: [] }),
    proofs: [...new Set(proofs.filter(({ promise }) => promise === id).map(({ file }) => file))],
  }))
  return [...numbered, MESSAGES]
}

export type PromiseStatus = 'held' | 'held where tested' | 'violated' | 'inconclusive' | 'not tested'

export function statusOf(
  { checks, gap }: Coverage,
  { runs, controls }: Pick<Results, 'runs' | 'controls'>,
): PromiseStatus {
  const isOwn = ({ name }: { readonly name: CheckName }): boolean => checks.includes(name)
  const found = runs.flatMap((run) => run.checks.filter(isOwn))
  if (found.some(({ violations }) => violations > 0)) return 'violated'
  // A run that broke down has no checks, and might have had these.
  if (checks.length > 0 && runs.some(({ breakdown }) => breakdown !== undefined)) return 'inconclusive'
  if (checks.length === 0 || checks.some((name) => !found.some((check) => check.name === name))) return 'not tested'
  const isWeak = runs.some((run) => run.checks.some(isOwn) && shortcomingsOf(run).length > 0)
  if (isWeak || controls.flatMap(missedBy).some((name) => checks.includes(name))) return 'inconclusive'
  return gap === undefined ? 'held' : 'held where tested'
}
