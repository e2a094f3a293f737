// Faults that count the work of an Observable or a generator as done, or let it run outside of its transaction.
import { edit } from '../../sim/mutants/mutant.ts'
import type { Call, Lazy, Step } from '../callbacks/operations.ts'
import { has, PG, type ProgramMutant } from './mutant.ts'

const PROPAGATION = 'src/client/propagation.ts'
const LAZY_WORK = 'src/client/lazy-work.ts'
const STEP_RUNNER = 'src/workflows/saga/execution/step-runner.ts'

/** `transaction()` would also refuse the result of a method that begins one. */
const UNCHECKED_CALLBACK = edit('src/client/transaction-runner.ts', "checkEager('the callback", "void ('the callback")

/** A lazy method that fails after its writes. */
const method = (hazard: 'beginning' | 'propagation', matches: (call: Call) => boolean) =>
  ({
    cell: PG,
    hazard,
    shape: has((each) => each.kind === 'call' && each.lazy !== undefined && each.end === 'throw' && matches(each)),
    roundPrograms: 8,
    check: 'surviving-write',
  }) as const

const callback = (returnedBy: Lazy['returnedBy'], form: Lazy['form']) =>
  ({
    cell: PG,
    hazard: returnedBy === 'publish' ? 'publish' : 'lazy',
    shape: has((each) => each.kind === 'lazy' && each.returnedBy === returnedBy && each.form === form),
    roundPrograms: 4,
    check: 'lost-write',
  }) as const

const saga = (mishap: Step['mishap'], method: Step['method']) =>
  ({
    cell: PG,
    hazard: 'step',
    shape: has(
      (each) => each.kind === 'step' && each.mishap === mishap && each.method === method && each.end === 'refuse',
    ),
    roundPrograms: 3,
    check: 'lost-write',
  }) as const

export const LAZY_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a lazy result of the callback of transaction()',
    ...method('beginning', ({ by }) => by === 'transaction'),
    edits: [UNCHECKED_CALLBACK],
  },
  {
    name: 'an Observable from a method that begins a transaction',
    ...method('beginning', ({ by, lazy }) => by === 'decorator' && lazy === 'observable'),
    edits: [
      UNCHECKED_CALLBACK,
      edit('src/integrations/nestjs/global-transaction.ts', 'runEager(name, work)', 'work()'),
    ],
  },
  {
    name: 'an Observable from an async method of nestjs-cls that begins a transaction',
    ...method('beginning', ({ by, lazy }) => by === 'cls' && lazy === 'promised-observable'),
    edits: [
      UNCHECKED_CALLBACK,
      edit(
        PROPAGATION,
        'within(tx, work).then((result) => checkEager(name, result,',
        'within(tx, () => checkEager(name, work(),',
      ),
    ],
  },
  {
    name: 'a generator from a method that begins a transaction',
    ...method('beginning', ({ by, lazy }) => by === 'decorator' && lazy === 'generator'),
    edits: [edit(LAZY_WORK, "has(value, 'throw')", 'false')],
  },
  {
    name: 'a lazy result of a nested method',
    ...method('propagation', ({ propagation }) => propagation === 'nested'),
    edits: [edit(PROPAGATION, 'checkEager(name, await within(ambient, work), true)', 'within(ambient, work)')],
  },
  {
    name: 'a lazy result of a joining method',
    ...method('propagation', ({ propagation }) => propagation === 'required'),
    edits: [edit(PROPAGATION, 'within(ambient, work), mustBeWhole)', 'within(ambient, work), false)')],
  },
  {
    name: 'a Subject with operators that counts as done',
    ...callback('once', 'subject'),
    edits: [edit(LAZY_WORK, "has(value, 'operator')", 'false')],
  },
  {
    name: 'lazy work of once() that counts as done',
    ...callback('once', 'observable'),
    edits: [
      edit(
        'src/workflows/messages/inbox.ts',
        "awaitEager('the work of once()', work(), this.#concordat.isStrict)",
        'work()',
      ),
    ],
  },
  {
    name: 'a lazy result of publish that counts as delivered',
    ...callback('publish', 'observable'),
    edits: [
      edit(
        'src/workflows/messages/outbox.ts',
        "awaitEager('publish', publish(messages), concordat.isStrict)",
        'publish(messages)',
      ),
    ],
  },
  {
    name: 'a lazy hook that is skipped in silence',
    ...callback('hook', 'observable'),
    edits: [edit('src/client/hooks.ts', "awaitEager('a hook',", "((_, result) => result)('a hook',")],
  },
  {
    name: 'a lazy saga that counts as done',
    ...saga('lazy-saga', 'step'),
    edits: [
      edit('src/workflows/saga/execution/function-run.ts', 'await awaitEager(', 'await ((_, result) => result)('),
    ],
  },
  {
    name: 'a lazy step that counts as done',
    ...saga('lazy-work', 'step'),
    edits: [edit(STEP_RUNNER, 'result = await this.#eager(', 'result = await ((_, result) => result)(')],
  },
  {
    name: 'a lazy compensation that counts as done',
    ...saga('lazy-follow-up', 'step'),
    edits: [edit(STEP_RUNNER, 'this.#eager(point, work(tx))', 'work(tx)')],
  },
  {
    name: 'a lazy call of a saga that counts as done',
    ...saga('lazy-work', 'call'),
    edits: [edit(STEP_RUNNER, 'this.#eager(`call ', '((_, result) => result)(`call ')],
  },
  {
    name: 'a lazy compensation of a call that counts as done',
    ...saga('lazy-follow-up', 'call'),
    edits: [edit(STEP_RUNNER, 'this.#eager(`undo ', '((_, result) => result)(`undo ')],
  },
]
