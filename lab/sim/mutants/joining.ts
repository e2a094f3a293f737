import { mutant as changed, type Mutant } from './mutant.ts'

/** Creates a mutant with one edit, for runs with joined calls. */
function mutant(...parts: Parameters<typeof changed>): Mutant {
  return { ...changed(...parts), profile: 'joining' }
}

/** Mistakes with the branches that joined calls prepare. */
export const JOINING_MUTANTS: readonly Mutant[] = [
  mutant(
    'stray-committed',
    'the resolver commits an execution that the record of its transaction does not list (P1)',
    'src/coordinator/resolver/branch-settler.ts',
    'return !coordinator.executions.isStray(txid, branch)',
    'return true',
  ),
  mutant(
    'execution-matched-by-slot',
    'a commit that lists one execution of a call also covers its repetitions (P1)',
    'src/coordinator/commit/executions.ts',
    '!this.of(txid)?.includes(branch)',
    '!this.of(txid)?.map(slotOf).includes(slotOf(branch))',
  ),
  mutant(
    'executions-share-a-number',
    'every execution of a call gives its branch the same number, so a repetition takes the place of the first (P1)',
    'src/base/ids.ts',
    'Math.floor(random * (BRANCH_NUMBERS / BRANCHES_MAX - 1))',
    '0',
  ),
  mutant(
    'joined-call-rolls-back-after-its-report',
    'a service rolls back the prepared branches of a call that it has reported as joined (P4)',
    'src/client/calls/joined-transaction.ts',
    "    this.#state = { kind: 'joined' }\n",
    "    this.#state = { kind: 'joined' }\n    this.#service.clock.after(1_000, () => prepared.map(rollBack))\n",
  ),
]
