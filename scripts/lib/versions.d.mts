export interface Versions {
  /** By npm package. */
  readonly packages: Readonly<Record<string, string>>
  /** By conda-forge package. Each is the beginning of a version. */
  readonly programs: Readonly<Record<string, string>>
}

export const VERSIONS: Readonly<Record<'oldest' | 'newest', Versions>>
export const PRISMA_8: Readonly<Record<string, string>>
