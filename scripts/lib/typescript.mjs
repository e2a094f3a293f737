// Lets Node run the repository's TypeScript: `node --import ./scripts/lib/typescript.mjs FILE.ts`.
import module from 'node:module'
import { loadSync, resolveSync } from './strip-types.mjs'

// Node.js 26 deprecates `register`, which also needs a thread.
if (Number.parseInt(process.versions.node, 10) >= 26) module.registerHooks({ resolve: resolveSync, load: loadSync })
else module.register('./strip-types.mjs', import.meta.url)
