import { close, events, workflows } from './db.ts'

console.log(workflows.schema + events.schema)
await close()
