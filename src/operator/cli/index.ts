/** The `concordat` command. It exports nothing: `main.ts` is the entry point. */
