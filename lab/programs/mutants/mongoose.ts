// Faults with the sessions and documents of Mongoose.
import { edit } from '../../sim/mutants/mutant.ts'
import { MONGODB, MONGOOSE, type ProgramMutant } from './mutant.ts'

const INTEGRATION = 'src/integrations/mongoose/mongoose.ts'
const INTERNALS = 'src/databases/mongodb/mongoose-internals.ts'

export const MONGOOSE_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a model of Mongoose that writes without the session',
    cell: MONGOOSE,
    hazard: 'failure',
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(INTEGRATION, 'collection && tx && database ?', 'false ?')],
  },
  {
    name: "a bulkWrite() of Mongoose's connection without the session",
    cell: MONGOOSE,
    hazard: 'failure',
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(INTEGRATION, "'bulkWrite' in prototype", 'false')],
  },
  {
    name: 'a document of Mongoose that keeps the change of a failed attempt',
    cell: MONGOOSE,
    hazard: 'entity',
    check: 'surviving-write',
    edits: [edit(INTERNALS, '  interceptChanges(library)\n', '')],
  },
  {
    name: 'a document of Mongoose that is not restored if only its client is a participant',
    cell: MONGODB,
    hazard: 'entity',
    roundPrograms: 8,
    check: 'surviving-write',
    edits: [edit('src/databases/mongodb/mongodb.ts', '  trackLoadedMongoose(client)\n', '')],
  },
]

/** Only the driver of Mongoose 8 has this option. */
export const MONGOOSE_8_MUTANT: ProgramMutant = {
  name: 'a stream of Mongoose that ignores its transform',
  cell: MONGOOSE,
  hazard: 'failure',
  check: 'crash',
  edits: [edit('src/integrations/mongoose/joined-collection.ts', 'cursor.stream!(options)', 'cursor.stream!()')],
}
