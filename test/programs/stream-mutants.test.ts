// These mostly wait for the product's timers.
import { STREAM_MUTANTS } from '../../lab/programs/mutants/streams.ts'
import { testControls, testHunts } from './mutants.support.ts'
import { useLane } from './programs.support.ts'

const lane = useLane()

testControls(lane, STREAM_MUTANTS)
testHunts(lane, STREAM_MUTANTS)
