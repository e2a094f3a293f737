// Faults of sagas, messages and idempotency keys.
import { edit } from '../../sim/mutants/mutant.ts'
import type { Program } from '../program.ts'
import type { FormOf } from '../scenarios/operations.ts'
import { AMBIENT, MARIADB, PG, type ProgramMutant, QUEUE, scenario } from './mutant.ts'

const SAGA = 'src/workflows/saga'
const DEFINITION = `${SAGA}/saga-definition.ts`
const STEP_RUNNER = `${SAGA}/execution/step-runner.ts`
const SAGA_RUNNER = `${SAGA}/runner/saga-runner.ts`
const REFUSAL = `${SAGA}/execution/refusal.ts`
const MESSAGES = 'src/workflows/messages'
const OUTBOX = `${MESSAGES}/outbox.ts`
const TABLES = 'src/workflows/sql-tables'
const JOINER = `${TABLES}/transaction-joiner.ts`
const BROKERS = 'src/integrations/brokers'
const HOOKS = 'src/client/hooks.ts'
const ANY_KEY_TABLE = edit('src/client/keys/key-homes.ts', 'this.#checkDefaultTable(resource)', '')

const throws = ({ body }: Program): boolean => body.at(-1)?.kind === 'throw'
const commits = ({ body }: Program): boolean => !body.some(({ kind }) => kind === 'throw' || kind === 'abort')

function ending<Found extends { shape(program: Program): boolean }>(ends: typeof throws, found: Found): Found {
  return { ...found, shape: (program: Program) => found.shape(program) && ends(program) }
}

/** The method commits by itself in a transaction that then rolls back. */
function unguarded(form: FormOf<'maintenance'>, file: string, argument = `'${form}'`): Omit<ProgramMutant, 'name'> {
  return {
    ...ending(throws, scenario(PG, 'maintenance', form)),
    check: 'surviving-write',
    edits: [edit(file, `await assertOutsideTransaction(${argument})`, '')],
  }
}

export const WORKFLOW_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'two calls of sagas with the same idempotency key under strict',
    ...scenario(PG, 'call-keys', 'slash'),
    check: 'lost-write',
    edits: [edit(STEP_RUNNER, 'this.#parts.concordat.isStrict ? uniqueKey(name, id, step) : ', '')],
  },
  {
    name: 'a known key that runs again after its home has left decideIn, under strict',
    ...scenario(PG, 'key-table', 'moved'),
    check: 'surviving-write',
    edits: [ANY_KEY_TABLE],
  },
  {
    name: 'a default table of keys that changes without a warning',
    ...scenario(PG, 'key-table', 'moved'),
    isStrict: false,
    check: 'missing-warning',
    edits: [ANY_KEY_TABLE],
  },
  {
    name: 'a header that does not reach NATS',
    ...scenario(PG, 'broker', 'nats'),
    check: 'lost-write',
    edits: [edit(`${BROKERS}/nats.ts`, ', ...(own && { headers: own })', '')],
  },
  {
    name: 'a header that toNats() drops without a warning',
    ...scenario(PG, 'broker', 'nats-without-headers'),
    check: 'missing-warning',
    edits: [edit(`${BROKERS}/nats.ts`, 'if (newHeaders === undefined)', 'if (false)')],
  },
  {
    name: 'a header that toBullMq() drops without a warning',
    ...scenario(PG, 'broker', 'bullmq'),
    check: 'missing-warning',
    edits: [edit(`${BROKERS}/bullmq.ts`, 'warnOfHeaders(messages,', 'void (messages,')],
  },
  { name: "an outbox's delete() that survives a rollback", ...unguarded('delete', OUTBOX) },
  { name: "an outbox's setAside() that survives a rollback", ...unguarded('setAside', OUTBOX) },
  { name: "an outbox's putBack() that survives a rollback", ...unguarded('putBack', OUTBOX) },
  { name: "an inbox's deleteBefore() that survives a rollback", ...unguarded('deleteBefore', `${MESSAGES}/inbox.ts`) },
  { name: "a saga's cancel() that survives a rollback", ...unguarded('cancel', DEFINITION) },
  { name: "a saga's retry() that survives a rollback", ...unguarded('retry', DEFINITION) },
  { name: "a saga's override that survives a rollback", ...unguarded('skip', DEFINITION, 'decision.action') },
  { name: 'a deleteEnded() of sagas that survives a rollback', ...unguarded('deleteEnded', `${SAGA}/sagas.ts`) },
  {
    name: 'a method that commits by itself in a transaction without a warning',
    ...scenario(PG, 'maintenance', 'delete'),
    isStrict: false,
    check: 'missing-warning',
    edits: [edit(`${TABLES}/outside-transaction.ts`, '  warnOnce(message)\n', '')],
  },
  {
    name: 'a sendAll() that is stored in part beside a nested rollback',
    ...ending(commits, scenario(PG, 'overlapping-call', 'batch')),
    check: 'surviving-write',
    edits: [
      edit(JOINER, 'ambient.isStrict ? undefined : nested', 'nested'),
      edit(
        JOINER,
        'Promise.reject(refuseInNested(call, ambient))',
        'Promise.reject(new TransactionEndedError(tx.txid))',
      ),
      edit(JOINER, 'import { isJoined,', 'import { isJoined, TransactionEndedError,'),
    ],
  },
  {
    name: 'a sendAll() that is stored in part after it has waited too long for a nested transaction',
    ...ending(commits, scenario(PG, 'blocked-call', 'batch')),
    isStrict: false,
    check: 'surviving-write',
    edits: [
      edit(QUEUE, 'NESTED_WAIT_MS = 5_000', 'NESTED_WAIT_MS = 50'),
      edit(JOINER, 'if (error instanceof NestedTransactionOpenError) throw refuseInNested(call, ambient)', ''),
    ],
  },
  {
    name: 'a message that the rollback of a concurrent once() undoes',
    ...scenario(PG, 'overlapping-call', 'beside-once'),
    check: 'lost-write',
    edits: [edit(JOINER, 'besideSavepoints(direct, place)', 'direct')],
  },
  {
    name: "a check of a handle's database that fails in the savepoint of a concurrent once()",
    ...scenario(PG, 'foreign-handle', 'beside-once'),
    check: 'needless-abort',
    edits: [edit(JOINER, 'own.assertDatabase(unqualified', 'own.assertDatabase(own.send')],
  },
  {
    name: 'a write of failed once() work that has outlasted its nested transaction',
    ...ending(commits, scenario(PG, 'overlapping-call', 'outlasting-once')),
    check: 'surviving-write',
    edits: [edit(JOINER, 'inBranch !== undefined && isPartial', 'false')],
  },
  {
    name: 'a retry of a saga step that omits a NOT NULL column',
    ...scenario(MARIADB, 'omitted-column', 'table'),
    check: 'lost-write',
    edits: [edit(REFUSAL, '1217, 1364,', '1217,')],
  },
  {
    name: 'a retry of a saga step that omits a NOT NULL column through a view',
    ...scenario(MARIADB, 'omitted-column', 'view'),
    check: 'lost-write',
    edits: [edit(REFUSAL, '1423, 1451,', '1451,')],
  },
  {
    name: 'a repeated event that is refused for the order of its keys',
    ...scenario(PG, 'repeated-event', 'reordered'),
    check: 'wrong-answer',
    edits: [edit(`${SAGA}/journal/event-table.ts`, 'isSameJson(row.data, data)', 'row.data === data')],
  },
  {
    name: 'a compensation whose default timeout is not below keepMs',
    ...scenario(PG, 'short-keep', 'compensation'),
    check: 'lost-write',
    edits: [edit(STEP_RUNNER, 'defaultTimeoutMs(this.#parts.concordat, ATTEMPT_MS)', 'ATTEMPT_MS')],
  },
  {
    name: "a step that exceeds its attempts because the timeout of the journal's probe is not below keepMs",
    ...scenario(PG, 'short-keep', 'attempts'),
    check: 'lost-write',
    edits: [edit(`${SAGA}/journal/saga-journal.ts`, 'defaultTimeoutMs(this.#concordat, PROBE_MS)', 'PROBE_MS')],
  },
  {
    name: "an outbox whose columns are reserved words in MariaDB's sql_mode ORACLE",
    ...scenario(MARIADB, 'oracle-mode', 'outbox'),
    check: 'lost-write',
    edits: [edit(`${MESSAGES}/storage/outbox-table.ts`, "kind === 'mysql' ? quoted(kind, column) : column", 'column')],
  },
  {
    name: 'a takeover of a saga whose insert is in flight',
    ...scenario(PG, 'slow-insert', 'once'),
    check: 'wrong-answer',
    edits: [edit(SAGA_RUNNER, 'if (isOwnNewRow &&', 'if (false &&')],
  },
  {
    name: 'a takeover of a saga that is begun twice at once',
    ...scenario(PG, 'slow-insert', 'twice'),
    check: 'wrong-answer',
    edits: [
      edit(
        SAGA_RUNNER,
        'this.#beginning.delete(call)',
        'this.#beginning.forEach((each) => each.key === call.key && this.#beginning.delete(each))',
      ),
    ],
  },
  {
    name: 'a missing publisher that is overlooked because the message commits during a check',
    ...scenario(PG, 'missing-publisher', 'during-check'),
    patienceMs: 7_000,
    check: 'missing-warning',
    edits: [edit(`${MESSAGES}/missing-publisher.ts`, ' || watchCount !== this.#watchCount', '')],
  },
  {
    name: 'a hook that inherits an ended transaction',
    ...ending(commits, scenario(PG, 'late-hook', 'next-transaction')),
    check: 'lost-write',
    edits: [edit(HOOKS, '(ambientTransaction() === undefined ? run() : detached(run))', 'run()')],
  },
  {
    name: 'a call of the function afterRollback() that is refused after its attempt has failed',
    ...scenario(PG, 'late-hook', 'afterRollback'),
    check: 'lost-write',
    edits: [
      edit(AMBIENT, "failed ?? requiredTransaction('afterRollback()')", "requiredTransaction('afterRollback()')"),
    ],
  },
  {
    name: "a step's hook that is dropped without a warning after an unknown outcome",
    ...scenario(PG, 'dropped-hook', 'step'),
    check: 'missing-warning',
    edits: [edit(HOOKS, 'if (registered.length === 0) return', 'return')],
  },
]
