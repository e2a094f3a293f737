// Lets Node load the source's TypeScript; see vitest.config.ts. Not a flag of the process, because the threads that tests start would inherit it.
import '../../scripts/lib/typescript.mjs'
