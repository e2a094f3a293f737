import { MUTANTS } from '../../lab/programs/mutants/mutants.ts'
import { SERVICE_MUTANTS } from '../../lab/programs/mutants/services.ts'
import { STREAM_MUTANTS } from '../../lab/programs/mutants/streams.ts'
import { needsScenario, testHunts } from './mutants.support.ts'
import { useLane } from './programs.support.ts'

const mutants = MUTANTS.filter((mutant) => !needsScenario(mutant) && !STREAM_MUTANTS.includes(mutant))

testHunts(useLane(), [...mutants, ...SERVICE_MUTANTS])
