// Faults in the vote of a joined call that its service has rolled back before PREPARE.
import { edit } from '../../sim/mutants/mutant.ts'
import { callsIn, type Variant } from '../services/program.ts'
import type { ServiceMutant } from './mutant.ts'

const JOINED = 'src/client/calls/joined-transaction.ts'
const MANAGER = 'src/participant/joining/joined-branch-manager.ts'

type Search = Omit<ServiceMutant, 'name' | 'edits'>

function afterWrite(hazard: Variant): Search {
  return {
    cell: 'postgres/joined/run',
    hazard,
    shape: ({ body }) =>
      body.at(-1)?.kind !== 'throw' &&
      callsIn(body).some((call) => call.variant === hazard && call.body[0]?.kind === 'write'),
    roundPrograms: 3,
    check: 'needless-abort',
  }
}

function afterUnreportedEscape(variant: Variant): Search {
  return {
    cell: 'mariadb/joined/run',
    hazard: 'expired-escape',
    shape: ({ body }) => callsIn(body).some((call) => call.variant === variant && call.losesEscapes),
    roundPrograms: 3,
    check: 'surviving-write',
  }
}

export const EXPIRY_MUTANTS: readonly ServiceMutant[] = [
  {
    name: 'an expired call that is not retried',
    ...afterWrite('expired'),
    edits: [edit(JOINED, "this.#voteToAbort(this.phase === 'joined')", 'this.#voteToAbort(false)')],
  },
  {
    name: 'an expired call that is not retried once its service has removed it',
    ...afterWrite('swept'),
    edits: [edit(MANAGER, 'voteToAbort(true)', 'voteToAbort(false)')],
  },
  {
    name: 'a retry after the rollback of an expired call has revealed an escape',
    ...afterUnreportedEscape('expired'),
    edits: [edit(JOINED, 'this.hasEscaped ? ESCAPED_VOTE : ', '')],
  },
  {
    name: 'a vote that does not wait for the rollback of an expired call',
    ...afterUnreportedEscape('expired'),
    edits: [edit(JOINED, '    await this.#revealing\n', '')],
  },
  {
    name: 'a service that forgets the escape of a call that it has removed',
    ...afterUnreportedEscape('swept'),
    edits: [edit(MANAGER, 'this.#calls.hasEscaped(txid) ? ESCAPED_VOTE : ', '')],
  },
  {
    name: "an escape in a joined service's vote that the caller does not recognize",
    ...afterUnreportedEscape('expired'),
    edits: [edit('src/client/commit/escapes.ts', 'resourceOfJoined(voter) !== undefined', 'false')],
  },
  {
    name: "an escape in a joined service's vote that names another database of the call",
    ...afterUnreportedEscape('expired'),
    shape: ({ body }) =>
      body.at(-1)?.kind !== 'throw' &&
      callsIn(body).some(
        (call) =>
          call.variant === 'expired' &&
          !call.losesEscapes &&
          call.body.some((step) => 'side' in step && step.side === 'b'),
      ),
    check: 'needless-escape',
    edits: [edit('src/client/commit/escapes.ts', ' && !tx.calls?.escapes.isCovered(database)', '')],
  },
]
