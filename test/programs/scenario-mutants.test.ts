import { MUTANTS } from '../../lab/programs/mutants/mutants.ts'
import { STREAM_MUTANTS } from '../../lab/programs/mutants/streams.ts'
import { needsScenario, testControls, testHunts } from './mutants.support.ts'
import { useLane } from './programs.support.ts'

const lane = useLane()
const mutants = MUTANTS.filter((mutant) => needsScenario(mutant) && !STREAM_MUTANTS.includes(mutant))

testControls(lane, mutants)
testHunts(lane, mutants)
