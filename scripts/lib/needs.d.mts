export interface Need {
  /** Its name in a sentence. */
  readonly what: string
  /** Whether `npm test` installs it. Only slow tests may have the other needs. */
  readonly isQuick?: boolean
  isMet(): boolean
  /** @throws an error that says why it failed */
  install?(): void
  /** What a person can do if the installation fails. */
  readonly hint: string
  /** The path of its program, if it is one and is installed. */
  find?(): string | undefined
  /** The environment variable that passes that path to the code which starts the program. */
  readonly variable?: string
}

export const NEEDS: Readonly<Record<string, Need>>
export function programOf(name: string): string
export function meetNeeds(names: readonly string[]): string[]
