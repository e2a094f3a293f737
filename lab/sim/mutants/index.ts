import { CLAIM_MUTANTS } from './claims.ts'
import { CONSENSUS_MUTANTS } from './consensus.ts'
import { DECIDING_MUTANTS } from './deciding-database.ts'
import { FINALITY_MUTANTS } from './finality.ts'
import { JOINING_MUTANTS } from './joining.ts'
import { JUDGEMENT_MUTANTS } from './judgements.ts'
import type { Mutant } from './mutant.ts'
import { PARTICIPANT_MUTANTS } from './participants.ts'
import { PROTOCOL_MUTANTS } from './protocol.ts'
import { STORAGE_MUTANTS } from './storage.ts'

export { applyEdit, type Edit, type Mutant } from './mutant.ts'

/** Every known mistake that the simulator must find. */
export const MUTANTS: readonly Mutant[] = [
  ...CONSENSUS_MUTANTS,
  ...STORAGE_MUTANTS,
  ...PROTOCOL_MUTANTS,
  ...FINALITY_MUTANTS,
  ...CLAIM_MUTANTS,
  ...JUDGEMENT_MUTANTS,
  ...PARTICIPANT_MUTANTS,
  ...JOINING_MUTANTS,
  ...DECIDING_MUTANTS,
]
