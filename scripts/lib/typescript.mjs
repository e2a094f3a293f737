// Lets Node run the repository's TypeScript: `node --import ./scripts/lib/typescript.mjs FILE.ts`.
import { register } from 'node:module'

register('./strip-types.mjs', import.meta.url)
