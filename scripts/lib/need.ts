/** Something that tests need besides the npm packages. */
export interface Need {
  /** Its name in a sentence. */
  readonly what: string
  /** Whether only tests with the tag `long` have it, so that CI does not install it. */
  readonly isLong?: boolean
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

/** By the name of the tag. */
export type Needs = Readonly<Record<string, Need>>
