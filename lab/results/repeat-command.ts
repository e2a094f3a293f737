export interface Failure {
  /** The part that `scripts/test.ts` ran, if it started Vitest. */
  readonly part: string | undefined
  readonly seed: number
  readonly file: string
  /** Those of the suites and the test. Empty for the whole file. */
  readonly titles: readonly string[]
}

/** The shell command that runs a test again, with the same cases. */
export function repeatCommand({ part, seed, file, titles }: Failure): string {
  const command = part === undefined ? 'npx vitest run' : part === 'quick' ? 'npm test --' : `npm run test:${part} --`
  const pattern = `${titles.join(' ').replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')}$`
  const filter = titles.length === 0 ? '' : ` -t '${pattern.replaceAll("'", "'\\''")}'`
  return `CONCORDAT_SEED=${seed} ${command} ${file}${filter}`
}
