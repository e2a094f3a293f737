import { mutant as changed, type Mutant, targeted } from './mutant.ts'

/** Creates a mutant with one edit, for runs with participants. */
function mutant(...parts: Parameters<typeof changed>): Mutant {
  return { ...changed(...parts), profile: 'participants' }
}

/** Mistakes in key-value stores and services. */
export const PARTICIPANT_MUTANTS: readonly Mutant[] = [
  mutant(
    'kv-vote-before-durable',
    'a key-value store votes "commit" before that is on its disk (P4)',
    'src/databases/kv/engine/voting.ts',
    '    await this.#writing.get(txid)\n',
    '    await Promise.resolve()\n',
  ),
  mutant(
    'kv-locks-not-taken-back',
    'after a restart branches in doubt do not have their locks again when the port opens',
    'src/databases/kv/engine/kv-engine.ts',
    '      kv.#branches.restoreLocks(opened.state.inDoubt.values())\n',
    '',
  ),
  mutant(
    'kv-loses-prepared-branches',
    'a key-value store forgets its branches in doubt when it restarts (P4)',
    'src/databases/kv/engine/kv-engine.ts',
    '      kv.#branches.restoreLocks(opened.state.inDoubt.values())\n',
    '      opened.state.inDoubt.clear()\n',
  ),
  mutant(
    'kv-unknown-branch-votes-readonly',
    'PREPARE for a branch that was lost in a restart is answered as one that wrote nothing',
    'src/databases/kv/engine/voting.ts',
    "    if (branch === undefined) return this.#refuse(txid, 'unknown')\n",
    "    if (branch === undefined) return { kind: 'readOnly' }\n",
  ),
  mutant(
    'kv-commit-applied-again',
    'a commit that is told again is applied again, over what came after it',
    'src/databases/kv/engine/state.ts',
    '    this.#inDoubt.delete(txid)\n    return row',
    '    return row',
  ),
  mutant(
    'kv-read-without-lock',
    'a read does not hold its lock until the end of its transaction, so an audit sees half of a transfer',
    'src/databases/kv/engine/branch.ts',
    "      await this.#lock(keySpan(stored), 'shared')\n",
    '',
  ),
  mutant(
    'kv-locks-released-at-vote',
    'a branch gives its locks back when it votes, and not when it ends',
    'src/databases/kv/engine/voting.ts',
    '    branches.hold(txid)\n',
    "    branches.hold(txid)\n    branches.release(txid, 'has voted')\n",
  ),
  mutant(
    'service-vote-before-durable',
    'an instance of a service votes "commit" before that is on its disk (P4)',
    'src/participant/service/wal-journal.ts',
    '    await this.#append(key, STATE_OF[vote])\n',
    '    void this.#append(key, STATE_OF[vote])\n',
  ),
  targeted(
    'abandonedServices',
    mutant(
      'service-loses-prepared-branches',
      'an instance of a service forgets its branches in doubt when it restarts (P4)',
      'src/participant/service/wal-journal.ts',
      'this.found = [...states.all()]',
      "this.found = [...states.all()].filter(({ state }) => state !== 'prepared')",
    ),
  ),
  mutant(
    'service-abort-beside-work',
    'an abort does not wait for the work that is under way, which then sets aside what will never be ended',
    'src/participant/service/branch-manager.ts',
    '    open.decision = decision\n    await open.drain()\n',
    '    open.decision = decision\n',
  ),
  targeted(
    'overtakenPrepares',
    mutant(
      'service-votes-after-abort',
      'a PREPARE that comes after the abort is answered with "commit"',
      'src/participant/service/branch-manager.ts',
      '    if (end !== undefined) return { vote: VOTE_OF[end] }\n',
      "    if (end !== undefined) return { vote: end === 'readOnly' ? end : 'commit' }\n",
    ),
  ),
  targeted(
    'longOutage',
    mutant(
      'service-aborts-by-itself',
      'an instance in doubt takes a coordinator that can not answer yet for an abort (P4)',
      'src/participant/endpoint/inquirer.ts',
      "  if (reply.kind === 'refused') return undefined\n",
      "  if (reply.kind === 'refused') return 'abort'\n",
    ),
  ),
  mutant(
    'http-acknowledges-before-done',
    'a service that is called at its URL acknowledges a decision that it has not carried out yet',
    'src/participant/http/service-request-handler.ts',
    '    const answer = await this.#replyOf<DecisionAnswer>(',
    "    const answer = 'done' as DecisionAnswer | undefined\n    void this.#replyOf<DecisionAnswer>(",
  ),
]
